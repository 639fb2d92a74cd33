package sqlio

import "testing"

// Checkpoints contain this text, so it must not change.
func TestStoredPosition(t *testing.T) {
	const stored = `{"sqlio":1,"after":[{"text":"\"a\""},{"int":7}],"through":[{"text":"\"b\""},{"int":9}]}`
	if got := (position{After: cursor{"a", int64(7)}, Through: cursor{"b", int64(9)}}).toSplit("", 0); string(got.Position) != stored {
		t.Errorf("got %s", got.Position)
	}
}
