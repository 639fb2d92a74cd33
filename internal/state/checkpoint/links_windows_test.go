package checkpoint

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/windows"
)

// An observedFS calls a function after each Open.
type observedFS struct {
	vfs.FS
	afterOpen func()
}

func (o observedFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	defer o.afterOpen()
	return o.FS.Open(name, options...)
}

// beginDeletion creates a table with two links, and opens one of them as a deletion does. It returns the other link.
func beginDeletion(t *testing.T) (table string, deletion *os.File) {
	dir := t.TempDir()
	table, discarded := filepath.Join(dir, "live.sst"), filepath.Join(dir, "discarded.sst")
	if err := errors.Join(os.WriteFile(table, nil, 0o600), os.Link(table, discarded)); err != nil {
		t.Fatal(err)
	}

	const shareAll = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	handle, err := windows.CreateFile(windows.StringToUTF16Ptr(discarded), windows.DELETE, shareAll, nil, windows.OPEN_EXISTING, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	deletion = os.NewFile(uintptr(handle), discarded)
	t.Cleanup(func() { deletion.Close() })
	return table, deletion
}

func TestATableOpensWhileAnotherLinkToItIsDeleted(t *testing.T) {
	table, deletion := beginDeletion(t)
	disk := observedFS{vfs.Default, func() { deletion.Close() }}

	f, err := newLinkingFS(disk, slog.New(slog.DiscardHandler)).Open(table)
	if err != nil {
		t.Fatal(err)
	}
	f.Close()
}

func TestAMissingTableIsReportedAtOnce(t *testing.T) {
	attempts := 0
	disk := observedFS{vfs.Default, func() { attempts++ }}

	_, err := newLinkingFS(disk, slog.New(slog.DiscardHandler)).Open(filepath.Join(t.TempDir(), "absent.sst"))
	if !errors.Is(err, os.ErrNotExist) || attempts != 1 {
		t.Errorf("got %v after %d attempts", err, attempts)
	}
}
