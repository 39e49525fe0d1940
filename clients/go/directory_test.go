package zetcd

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var grantedFiles = map[string]string{
	"client.env":  "ETCDCTL_ENDPOINTS=\"https://db1:2379,https://[fd00::1]:3000\"\nETCDCTL_CACERT=\"ca.crt\"\n",
	"owner":       "shop at zetcd 1a2b\n",
	"password":    "0123abcd",
	"members.pub": "curve-public " + strings.Repeat("0", 40) + " members\n",
}

func writeDirectory(t *testing.T, files map[string]string) string {
	directory := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(directory, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return directory
}

func TestADirectoryGivesTheSameClientAfterAnEditorHasSavedIt(t *testing.T) {
	saved := map[string]string{}
	for name, text := range grantedFiles {
		saved[name] = "\ufeff" + strings.ReplaceAll(strings.TrimSuffix(text, "\n")+"\n", "\n", "\r\n")
	}
	for _, files := range []map[string]string{grantedFiles, saved} {
		got := must(FromDirectory(writeDirectory(t, files), Config{Name: "mine"})).config
		if !slices.Equal(got.Endpoints, []string{"db1:2382", "[fd00::1]:3003"}) || got.Security == nil ||
			got.Username != "shop" || got.Password != "0123abcd" || got.Name != "mine" {
			t.Errorf("%+v", got)
		}
	}
}

func TestTheLastLineWithEndpointsCounts(t *testing.T) {
	files := maps.Clone(grantedFiles)
	files["client.env"] += "  export ETCDCTL_ENDPOINTS=https://new:2379\n# ETCDCTL_ENDPOINTS=https://old:2379\n"
	if got := must(FromDirectory(writeDirectory(t, files), Config{})).config.Endpoints; !slices.Equal(got, []string{"new:2382"}) {
		t.Error(got)
	}
}

func TestTheConfigReplacesFilesOfTheDirectory(t *testing.T) {
	files := maps.Clone(grantedFiles)
	delete(files, "password")
	got := must(FromDirectory(writeDirectory(t, files), Config{Endpoints: []string{"tunnel:1"}, Password: "given"})).config
	if !slices.Equal(got.Endpoints, []string{"tunnel:1"}) || got.Username != "shop" || got.Password != "given" {
		t.Errorf("%+v", got)
	}
}

func TestAFileThatIsMissingOrUnusableIsNamed(t *testing.T) {
	for name := range grantedFiles {
		directory := writeDirectory(t, grantedFiles)
		file := filepath.Join(directory, name)
		expectNamed := func(harm error) error {
			t.Helper()
			_, err := FromDirectory(directory, Config{})
			if harm != nil || err == nil || !strings.Contains(err.Error(), file) {
				t.Fatalf("%s: %v, %v", name, harm, err)
			}
			if text := err.Error(); !strings.Contains(text, "copy the whole directory") ||
				strings.Contains(text, "Config.Password") != (name == "password") {
				t.Errorf("%s has the wrong remedy: %v", name, err)
			}
			return err
		}
		_ = expectNamed(os.WriteFile(file, []byte("\n"), 0o600))
		_ = expectNamed(os.WriteFile(file, []byte("\xff\xfea\x00"), 0o600)) // UTF-16
		if name == "client.env" {
			_ = expectNamed(os.WriteFile(file, []byte("OTHER=1"), 0o600))
			_ = expectNamed(os.WriteFile(file, []byte("ETCDCTL_ENDPOINTS=db1"), 0o600))
		}
		if err := expectNamed(os.Remove(file)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: %v", name, err)
		}
		_ = expectNamed(os.Mkdir(file, 0o700)) // Not even root can read this.
	}
}
