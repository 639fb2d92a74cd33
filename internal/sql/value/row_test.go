package value

import "testing"

// The sample is a row of a stored table: 7, an invalid value and NULL. Every later version must read it, so never change it.
func TestAStoredInvalidValueDiffersFromNull(t *testing.T) {
	const stored = Row("\x02\x07\x00\x00\x00\x00\x00\x00\x00" + "\x00\x01\x00\x00\x00\x00\x00\x00\x00" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00")
	for name, read := range map[string]func(int) Value{"Get": stored.Get, "Word": stored.Word} {
		number := read(0)
		invalid := read(1)
		null := read(2)
		if number.N != 7 || number.IsInvalid() || !invalid.IsInvalid() || !null.Null || null.IsInvalid() {
			t.Errorf("%s returns %+v, %+v and %+v", name, number, invalid, null)
		}
	}

	// An update is compared with the stored row byte by byte.
	row := Set(StartRow(nil, 3), 0, 0, Int, Value{N: 7})
	SetInvalid(row, 1)
	if Row(row) != stored {
		t.Errorf("the row is now written as %q", row)
	}
}
