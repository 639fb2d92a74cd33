package followtest

import (
	"testing"

	"golang.org/x/sys/windows"

	"github.com/millrace/millrace/io/textio"
)

func TestAFileThatIsOpenExclusivelyIsReadOnceItIsClosed(t *testing.T) {
	w := newFollowFixture(t)
	w.text("*", textio.Options{})
	w.add("a", "1\n")
	h, err := windows.CreateFile(windows.StringToUTF16Ptr(w.path("a")), windows.GENERIC_WRITE, 0, nil, windows.OPEN_EXISTING, 0, 0)
	w.must(err)
	w.reads()
	w.warned("cannot open a file", w.path("a"))
	w.must(windows.CloseHandle(h))
	w.reads("1")
}
