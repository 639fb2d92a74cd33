package files_test

import (
	"testing"
	"time"
)

func TestALongerVersionIsCopiedSlowlyOverAFile(t *testing.T) {
	sizes(t, func(w *world, _ []string, text string) {
		w.truncate("app.log")
		for _, part := range []string{text[:3], text[3:7], text[7:9], text[9 : len(text)-1]} {
			w.add("app.log", part)
			w.reads()
			w.after(40 * time.Second) // all parts take longer than Settle
		}
		w.add("app.log", "\nnew\n")
		w.reads("new")
	})
}

func TestAShortFileInPlaceOfALongOne(t *testing.T) {
	sizes(t, func(w *world, _ []string, _ string) {
		w.truncate("app.log")
		w.add("app.log", "new\n")
		w.reads("new") // its content shows that it is new
		w.settles()
		w.warned("truncated or replaced")
	})
	sizes(t, func(w *world, lines []string, _ string) {
		w.truncate("app.log")
		w.add("app.log", lines[0]+"\n")
		w.reads()
		w.settles(lines[0])
		w.warned("truncated or replaced")
	})
}
