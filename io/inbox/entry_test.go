package inbox

import (
	"testing"

	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/io/message"
)

func FuzzCorruptEntriesAreErrors(f *testing.F) {
	e := msglog.Entry{ID: "id", Data: encodeMessages([]message.Message{{ID: "a", Topic: "t", Data: []byte("x"), Attributes: map[string]string{"k": "v"}}, {}})}
	f.Add(e.Encode(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		e, err := msglog.Decode(b)
		for u := (messageDecoder{rest: e.Data}); err == nil && len(u.rest) > 0; {
			before := len(u.rest)
			if err = u.next(); len(u.rest) >= before {
				t.Fatalf("no progress in %q", b)
			}
		}
	})
}
