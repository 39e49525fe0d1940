// Command goclient runs etcd's own Go client against the endpoints it is given and prints one line for each check.
//
//	goclient ENDPOINTS [CACERT CERT KEY]
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// A check fails by returning an error.
type check struct {
	name string
	run  func(ctx context.Context, client *clientv3.Client) error
}

// patience is generous: the machine may be busy, and no check is about time.
const patience = 2 * time.Minute

// connect shows a certificate if files names one, as kube-apiserver does.
func connect(endpoints string, files []string) (*clientv3.Client, error) {
	config := clientv3.Config{
		Endpoints:   strings.Split(endpoints, ","),
		DialTimeout: 30 * time.Second,
		Logger:      zap.NewNop(),
	}
	if len(files) > 0 {
		authority, err := os.ReadFile(files[0])
		if err != nil {
			return nil, err
		}
		pair, err := tls.LoadX509KeyPair(files[1], files[2])
		if err != nil {
			return nil, err
		}
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}}
		config.TLS.RootCAs.AppendCertsFromPEM(authority)
	}
	return clientv3.New(config)
}

func main() {
	client, err := connect(os.Args[1], os.Args[2:])
	if err != nil {
		fmt.Println("FAILED dial:", err)
		os.Exit(1)
	}
	defer client.Close()
	failed := false
	for _, each := range append(clientChecks, kubernetesChecks...) {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		if err := each.run(ctx, client); err != nil {
			failed = true
			fmt.Printf("FAILED %s: %v\n", each.name, err)
		} else {
			fmt.Println("ok", each.name)
		}
		cancel()
	}
	if failed {
		os.Exit(1)
	}
}

func expect(holds bool, format string, values ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, values...)
}
