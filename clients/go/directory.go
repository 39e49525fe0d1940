package zetcd

import (
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"zetcd/curve"
)

// nativePortOffset is how far a member's native port lies above that of its etcd API, which client.env lists.
const nativePortOffset = 3

var endpointsLine = regexp.MustCompile(`(?m)^[ \t]*(?:export[ \t]+)?ETCDCTL_ENDPOINTS=["']?([^"'\r\n]*)`)

// FromDirectory creates a client from the directory that "zetcd grant" has written, with its endpoints, keys and login.
//
// config supplies the other settings. If it sets Endpoints, Security, Username or Password, the directory's file for
// that field is not read.
func FromDirectory(path string, config Config) (*Client, error) {
	if err := config.complete(path); err != nil {
		cause := fmt.Errorf("zetcd: cannot use %q as a directory from zetcd grant: %w; "+
			"copy the whole directory, and let this user read its files", path, err)
		return nil, failure(cause, codeInvalidArgument, RetryNever)
	}
	return New(config)
}

// complete fills in the fields that are not set from a directory.
func (c *Config) complete(directory string) (err error) {
	if c.Endpoints == nil {
		if c.Endpoints, err = grantedEndpoints(filepath.Join(directory, "client.env")); err != nil {
			return err
		}
	}
	if c.Username == "" {
		owner, err := readText(filepath.Join(directory, "owner")) // NAME at CLUSTER
		if err != nil {
			return err
		}
		c.Username = strings.Fields(owner)[0]
	}
	if c.Password == "" {
		if c.Password, err = readText(filepath.Join(directory, "password")); err != nil {
			return fmt.Errorf("%w (only the user's first grant writes this file, so you can also set Config.Password)", err)
		}
	}
	if c.Security == nil {
		c.Security, err = curve.Load(filepath.Join(directory, "members.pub"), "")
	}
	return err
}

// grantedEndpoints returns the native addresses of the members that an environment file lists.
func grantedEndpoints(file string) ([]string, error) {
	text, err := readText(file)
	if err != nil {
		return nil, err
	}
	var urls string
	for _, line := range endpointsLine.FindAllStringSubmatch(text, -1) {
		urls = line[1] // As in a shell, the last one counts.
	}
	if urls == "" {
		return nil, fmt.Errorf("%s does not set ETCDCTL_ENDPOINTS", file)
	}
	var found []string
	for each := range strings.SplitSeq(urls, ",") {
		address, err := url.Parse(strings.TrimSpace(each))
		if err != nil || address.Scheme != "https" || !isHostPort(address.Host) {
			return nil, fmt.Errorf("%s: the endpoint %q is not https://host:port", file, each)
		}
		port, _ := strconv.Atoi(address.Port())
		found = append(found, net.JoinHostPort(address.Hostname(), strconv.Itoa(port+nativePortOffset)))
	}
	return found, nil
}

// readText returns a file's text, which is not empty, without the byte order mark and line ends that editors add.
func readText(file string) (string, error) {
	content, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	text := strings.TrimPrefix(string(content), "\ufeff")
	if !utf8.ValidString(text) {
		return "", fmt.Errorf("%s is not UTF-8 text; save the file as UTF-8", file)
	}
	if strings.TrimSpace(text) == "" {
		return "", fmt.Errorf("%s is empty", file)
	}
	return strings.TrimRight(text, "\r\n"), nil
}
