package replica_test

import (
	"testing"

	"github.com/millrace/millrace/internal/transforms/replica"
)

func TestStoredRereadRequests(t *testing.T) {
	for text, want := range map[string]replica.RereadRequest{
		"":                           {},
		"width 3":                    {Label: "width 3"},
		"\x00width 3":                {Width: 3},
		"2\x00width 4 with versions": {Label: "2", Width: 4, KeepsVersions: true},
	} {
		if got := replica.ParseRereadRequest(text); got != want || want.String() != text {
			t.Errorf("%q is read as %#v, and %#v is written as %q", text, got, want, want)
		}
	}
}
