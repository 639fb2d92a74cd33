package inbox_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/message"
)

// Entries without a checksum come from a version that counted the attributes of every message when it divided a batch.
func TestARetryCompletesABatchThatWasDividedDifferently(t *testing.T) {
	headers := map[string]string{"Trace": strings.Repeat("x", 91)}
	for _, tc := range []struct {
		name                 string
		attributes           map[string]string
		total, stored, again int
	}{
		{"one entry now", headers, 20_000, 1 << 20 / 129, 20_000},
		{"several entries now", headers, 50_000, 1 << 20 / 129, 50_000},
		{"no attributes", nil, 50_000, 1 << 20 / 29, 50_000 - 1<<20/29},
		{"small", headers, 100, 100, 0},
	} {
		c := newClockedInbox(t, inbox.Options{Name: "words"})
		batch := make([]message.Message, tc.total)
		for i := range batch {
			batch[i] = message.Message{Data: fmt.Appendf(nil, "%05d", i), Attributes: tc.attributes}
		}
		must(t, c.AppendEntry(t.Context(), "b0/key", batch[:tc.stored]))
		c.read()
		for retry, want := range []int{tc.again, 0} {
			must(t, c.TryAppend(t.Context(), "key", batch))
			if got := c.read(); got != want {
				t.Errorf("%s: retry %d emits %d messages, want %d", tc.name, retry+1, got, want)
			}
		}
	}
}
