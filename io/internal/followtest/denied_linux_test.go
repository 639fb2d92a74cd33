package followtest

import (
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/millrace/millrace/io/textio"
)

// unprivileged makes file permissions apply to the calling goroutine, even if the test runs as root.
func (w *followFixture) unprivileged() {
	if os.Geteuid() != 0 {
		return
	}
	w.must(os.Chmod(filepath.Dir(w.dir), 0o777))
	w.must(os.Chmod(w.dir, 0o777))
	runtime.LockOSThread()
	w.must(syscall.Setfsuid(65534))
	w.Cleanup(func() {
		w.must(syscall.Setfsuid(0))
		runtime.UnlockOSThread()
	})
}

func TestAnUnreadableDirectoryDoesNotStopOtherInput(t *testing.T) {
	for _, pattern := range []string{"*/*.log", "**/*.log", "*/app.log"} {
		withAndWithoutRestarts(t, func(w *followFixture) {
			w.unprivileged()
			w.mkdir("a", "b")
			w.text(pattern, textio.Options{})
			w.add("a/app.log", "1\n")
			w.add("b/app.log", "2\n")
			w.reads("1", "2")
			w.add("a/app.log", "3\n")
			w.must(os.Chmod(w.path("a"), 0))
			defer os.Chmod(w.path("a"), 0o777)
			w.add("b/app.log", "4\n")
			w.reads("4")
			w.settles()
			w.warned("permission denied", w.path("a"))
			w.caughtUpIs(false)
			w.must(os.Chmod(w.path("a"), 0o777))
			w.reads("3") // the offset was kept
			w.caughtUpIs(true)
		})
	}
}
