package jvm

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOverlappingDownloadsBothSucceed(t *testing.T) {
	for _, variable := range []string{"XDG_CACHE_HOME", "HOME", "LocalAppData"} {
		t.Setenv(variable, t.TempDir())
	}
	download := func(dir string) error { return os.WriteFile(filepath.Join(dir, "a.jar"), nil, 0o600) }

	dir, err := cacheDir("jars", func(dir string) error {
		if _, err := cacheDir("jars", download); err != nil {
			return err
		}
		return download(dir)
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "a.jar")); err != nil {
		t.Error(err)
	}
}
