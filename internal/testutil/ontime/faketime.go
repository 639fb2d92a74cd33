package ontime

import (
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// InFakeTime runs a test whose backend needs no network with a fake clock, so that long pauses take no time. It keeps the
// job's databases in memory by changing a global variable, so t must not be parallel.
func InFakeTime(t *testing.T, test func(*testing.T)) {
	defer func(disk vfs.FS) { vfs.Default = disk }(vfs.Default)
	vfs.Default = vfs.NewMem()
	synctest.Test(t, test)
}
