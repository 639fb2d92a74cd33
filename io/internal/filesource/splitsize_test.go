package filesource

import (
	"testing"
	"time"
)

func TestSplitsOfOrderedFilesStaySmall(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		outOfOrderness time.Duration
		total, want    int64
	}{
		{0, 8000 * mib, 1000 * mib},
		{time.Second, 80 * mib, 10 * mib},
		{time.Second, 8000 * mib, 32 * mib},
		{time.Second, 1024 * 100 * mib, 100 * mib},
	} {
		files := Files{outOfOrderness: c.outOfOrderness}
		if got := files.targetSplitBytes(c.total, 8); got != c.want {
			t.Errorf("%d MiB with an out-of-orderness of %v: splits of %d MiB, want %d", c.total/mib, c.outOfOrderness, got/mib, c.want/mib)
		}
	}
}
