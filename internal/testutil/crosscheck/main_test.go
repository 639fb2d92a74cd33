package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestErrorOnOnePlatformIsReported(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":     "module example.com/m\n\ngo 1.27\n",
		"m.go":       "package m\n\nfunc F() int { return limit }\n",
		"m_linux.go": "package m\n\nconst limit = 1\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c := newChecker(dir)
	if err := c.check("linux/arm64", []string{"."}); err != nil {
		t.Errorf("linux: %v", err)
	}
	if err := c.check("windows/amd64", []string{"."}); err == nil || !strings.Contains(err.Error(), "undefined: limit") {
		t.Errorf("windows: got %v, want an undefined name", err)
	}
}
