// Package curve encrypts zetcd client connections with CURVE, ZeroMQ's built-in encryption mechanism.
//
//	keys, err := curve.Load("members.pub", "")
//	client, err := zetcd.New(zetcd.Config{Endpoints: endpoints, Security: keys})
package curve

import (
	"bufio"
	"bytes"
	"crypto/ecdh"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

const keyBytes = 32

// Key is a Curve25519 key.
type Key = [keyBytes]byte

// Keys holds the keys that one client uses. It implements zetcd.Security.
type Keys struct {
	// Paths of the files passed to [Load], or empty if no file was given.
	serversFile, secretFile string

	mu sync.Mutex
	keyring
	tried map[string]attempts // by address
}

// keyring holds the keys used for a handshake. Keys may be replaced, but are never modified in place.
type keyring struct {
	servers        []*Key
	public, secret *Key
}

// attempts tracks the failed handshakes with one address.
type attempts struct {
	position int // keys that did not fit
	failures int // in a row
}

// New returns Keys for connecting to members that have any of the given public keys. If secret is nil, New generates
// a key pair. Members that only allow listed clients will reject a generated key.
func New(servers []Key, secret *Key) (*Keys, error) {
	if len(servers) == 0 {
		return nil, errors.New("curve: a public key of a member is needed")
	}
	k := &Keys{tried: map[string]attempts{}}
	for _, each := range servers {
		k.servers = append(k.servers, &each)
	}
	var err error
	k.public, k.secret, err = pair(secret)
	return k, err
}

// pair derives the key pair for secret, or generates a new pair if secret is nil.
func pair(secret *Key) (*Key, *Key, error) {
	var private *ecdh.PrivateKey
	var err error
	if secret == nil {
		private, err = ecdh.X25519().GenerateKey(rand.Reader)
	} else {
		private, err = ecdh.X25519().NewPrivateKey(secret[:])
	}
	if err != nil {
		return nil, nil, fmt.Errorf("curve: %w", err)
	}
	return (*Key)(private.PublicKey().Bytes()), (*Key)(private.Bytes()), nil
}

// Load reads key files created by "zetcd keys". serversFile contains the members' public keys, and secretFile
// contains the client's secret key. If secretFile is an empty string, Load generates a key pair.
//
// The client rereads the files before each connection, so keys can be rotated while the program is running.
func Load(serversFile, secretFile string) (*Keys, error) {
	k, err := load(serversFile, secretFile)
	if err != nil {
		return nil, err
	}
	// Store absolute paths in case the program changes its working directory.
	if k.serversFile, err = filepath.Abs(serversFile); err == nil && secretFile != "" {
		k.secretFile, err = filepath.Abs(secretFile)
	}
	return k, err
}

// Reload rereads the files that were passed to [Load]. On error, the keys are left unchanged.
func (k *Keys) Reload() error {
	if k.serversFile == "" {
		return nil
	}
	fresh, err := load(k.serversFile, k.secretFile)
	if err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.keyring = fresh.keyring
	return nil
}

func load(serversFile, secretFile string) (*Keys, error) {
	servers, err := read(serversFile, "curve-public")
	if err != nil {
		return nil, err
	}
	if secretFile == "" {
		return New(servers, nil)
	}
	secrets, err := read(secretFile, "curve-secret")
	if err != nil {
		return nil, err
	}
	return New(servers, &secrets[0])
}

// read returns all keys of the given kind from a file. Each line is either KIND KEY NAME or a comment starting with
// #.
func read(file, kind string) ([]Key, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("curve: %w", err)
	}
	var found []Key
	lines := bufio.NewScanner(bytes.NewReader(bytes.TrimPrefix(text, []byte("\ufeff"))))
	for number := 1; lines.Scan(); number++ {
		words := strings.Fields(lines.Text())
		if len(words) < 2 || words[0] != kind {
			continue
		}
		key, err := Parse(words[1])
		if err != nil {
			return nil, fmt.Errorf("%s:%d: %w", file, number, err)
		}
		found = append(found, key)
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("curve: %s holds no line %s KEY", file, kind)
	}
	return found, nil
}

const z85 = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-:+=^!/*?&<>()[]{}@%$#"

// Parse decodes a key from the 40-character Z85 format that ZeroMQ uses.
func Parse(text string) (Key, error) {
	var key Key
	if len(text) != keyBytes/4*5 {
		return key, fmt.Errorf("curve: a key has 40 characters, not %d", len(text))
	}
	for i := range keyBytes / 4 {
		var word uint64
		for _, each := range []byte(text[5*i : 5*i+5]) {
			digit := strings.IndexByte(z85, each)
			if digit < 0 {
				return key, fmt.Errorf("curve: %q is no character of a key", each)
			}
			word = word*85 + uint64(digit)
		}
		if word > 1<<32-1 {
			return key, errors.New("curve: this is no key in Z85")
		}
		for j := range 4 {
			key[4*i+j] = byte(word >> (24 - 8*j))
		}
	}
	return key, nil
}
