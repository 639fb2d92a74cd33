package filetable

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sql/script"
)

// Each row follows one with the same keys, and has one byte replaced or inserted, or is cut off.
func TestRepeatedKeysDoNotHideInvalidJSON(t *testing.T) {
	const row = `{"a":"some text","bb": 10.25,"a key of more than 24 bytes":true,"c":0,"d":false,"e":null,"f":12345678901234567}`
	keys := map[string]int{"a": -1, "bb": -1, "a key of more than 24 bytes": -1, "c": -1, "d": -1, "e": -1, "f": -1}
	d := &jsonDecoder{rowBuilder: &rowBuilder{reading: &reading{Table: new(script.Table)}}, slotsByKey: keys}
	check := func(text string) {
		if _, err := d.consume([]byte(row)); err != nil {
			t.Fatal(err)
		}
		text = strings.Trim(text, " \t") // as the reader of lines does
		_, err := d.consume([]byte(text))
		if isValid := json.Valid([]byte(text)); isValid != (err == nil) {
			t.Errorf("%q: got the error %v, but validity is %v", text, err, isValid)
		}
	}
	for i := 1; i < len(row); i++ {
		check(row[:i])
		for _, c := range []byte("\x00\x1f\t !\"#\\,:}{[./09e-x\x7f\xb9\xdc") {
			changed := row[:i] + string([]byte{c})
			check(changed + row[i:])
			check(changed + row[i+1:])
		}
	}
}
