// Package curve encrypts the connections of a zetcd client with CURVE, ZeroMQ's own encryption.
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

// Key is a key of Curve25519.
type Key = [keyBytes]byte

// Keys are the keys of one client. They implement zetcd.Security.
type Keys struct {
	// The files of [Load]; empty = there is none.
	serversFile, secretFile string

	mu sync.Mutex
	keyring
	tried map[string]attempts // by address
}

// keyring is what one handshake uses. Its keys are replaced, never changed.
type keyring struct {
	servers        []*Key
	public, secret *Key
}

// attempts is what happened at one address.
type attempts struct {
	position int // keys that did not fit
	failures int // in a row
}

// New returns keys for members with one of these public keys. A nil secret makes a new pair: the members
// that list their clients do not accept it.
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

// pair returns the keys that belong to a secret one, or new ones.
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

// Load reads the files that "zetcd keys" makes: one with the members' public keys, and one with the client's
// secret key. An empty name of the second one makes a new pair.
//
// A client reads them again before each connection, so keys can change while a program runs.
func Load(serversFile, secretFile string) (*Keys, error) {
	k, err := load(serversFile, secretFile)
	if err != nil {
		return nil, err
	}
	// The program may change its directory.
	if k.serversFile, err = filepath.Abs(serversFile); err == nil && secretFile != "" {
		k.secretFile, err = filepath.Abs(secretFile)
	}
	return k, err
}

// Reload reads the files of [Load] again. If that fails, the keys stay as they are.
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

// read returns the keys of one kind in a file. Its lines are KIND KEY NAME, and remarks that begin with #.
func read(file, kind string) ([]Key, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("curve: %w", err)
	}
	var found []Key
	lines := bufio.NewScanner(bytes.NewReader(text))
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

// Parse reads a key in Z85, as ZeroMQ writes keys: 40 characters.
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
