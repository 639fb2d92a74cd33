package locallog

import (
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/millrace/millrace/internal/state/msglog"
)

const fullDiskVariable = "MILLRACE_TEST_FULL_DISK"

func TestAFullDiskEndsTheProcessAndKeepsAcknowledgedEntries(t *testing.T) {
	if dir := os.Getenv(fullDiskVariable); dir != "" {
		appendToAFullDisk(t, dir)
	}
	dir := t.TempDir()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=2m")
	child.Env = append(os.Environ(), fullDiskVariable+"="+dir)
	output, _ := child.CombinedOutput() // the exit code is checked
	text := string(output)
	if child.ProcessState.ExitCode() != 1 || !strings.Contains(text, "so the process exits") || strings.Contains(text, "acknowledged an entry") {
		t.Fatalf("the process has ended with %v:\n%s", child.ProcessState, text)
	}

	log, err := Open(Options{FS: vfs.Default, Dir: dir, MaxBytes: 1 << 20, Logger: slog.Default()})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cursor, err := log.Open(t.Context(), msglog.Position{})
	if err != nil {
		t.Fatal(err)
	}
	if entries, _, err := cursor.Poll(); err != nil || len(entries) == 0 || string(entries[0].Data) != "stored" {
		t.Errorf("the log has the entries %v, and the error %v", entries, err)
	}
}

// appendToAFullDisk does not return.
func appendToAFullDisk(t *testing.T, dir string) {
	var isFull atomic.Bool
	disk := errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if isFull.Load() && op.Kind == errorfs.OpFileWrite {
			return syscall.ENOSPC
		}
		return nil
	}))
	log, err := Open(Options{FS: disk, Dir: dir, MaxBytes: 1 << 20, Logger: slog.Default()})
	if err != nil {
		t.Fatal(err)
	}
	if err := log.Append(t.Context(), []msglog.Entry{{Data: []byte("stored")}}); err != nil {
		t.Fatal(err)
	}

	isFull.Store(true)
	var senders sync.WaitGroup
	for range 16 {
		senders.Go(func() {
			defer func() { _ = recover() }() // as net/http does
			if log.Append(t.Context(), []msglog.Entry{{Data: []byte("lost")}}) == nil {
				fmt.Println("acknowledged an entry")
			}
		})
	}
	senders.Wait()
	time.Sleep(time.Hour)
}
