package rehearse

import (
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/rehearsal/protocol"
)

func TestAFailingDiskEndsTheRehearsal(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("open files cannot be removed")
	}
	dir := t.TempDir()
	store, err := openRecordStore(dir)
	must(t, err)
	defer store.close()
	must(t, os.RemoveAll(dir))

	record := protocol.Record{Value: strings.Repeat("x", 100_000)}
	for written := 0; err == nil && written < 2*recordStoreBytes; written += len(record.Value) {
		err = store.add(oldRun, record)
	}
	if err == nil || !strings.Contains(err.Error(), dir) {
		t.Errorf("the error is %v, and should name the directory", err)
	}
}
