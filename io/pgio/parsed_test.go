package pgio

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgtype"
)

// parsingDecoder returns a decoder of the named columns, for a table with the columns code char(n), note and id.
func parsingDecoder(t *testing.T, parse parseFunc, names ...string) *decoder {
	c := newTextCapture(Options{}, TextColumns{Names: names, Key: []int{0}, MayBeDropped: true})
	c.newParser = func() parseFunc { return parse }
	d, err := newDecoder(c.newRow, c.fields, &table{}, []string{"code", "note", "id"}, []uint32{pgtype.BPCharOID, pgtype.TextOID, pgtype.Int8OID})
	if err != nil {
		t.Fatal(err)
	}
	d.parser = c.newRowParser(d)
	return d
}

// describeTexts is a parseFunc that declines the key 0.
func describeTexts(texts [][]byte) (key, row string, ok bool) {
	var terms []string
	for _, text := range texts {
		if text == nil {
			terms = append(terms, "NULL")
		} else {
			terms = append(terms, fmt.Sprintf("%q", text))
		}
	}
	return string(texts[0]), strings.Join(terms, " "), string(texts[0]) != "0"
}

func TestParserReceivesTheDeclaredColumns(t *testing.T) {
	d := parsingDecoder(t, describeTexts, "id", "code")
	large := strings.Repeat("x", maxChunkedRowBytes)
	for want, code := range map[string][]byte{`" a"`: []byte(" a  "), `""`: []byte("  "), "NULL": nil, `"` + large + `"`: []byte(large)} {
		// The omitted column is not declared.
		decoded, missing, err := d.decodeNewRow([][]byte{code, nil, []byte("7")}, []bool{false, true, false})
		key, row, ok := asParsed(moveRow[[]sql.NullString](decoded))
		if !ok || key != "7" || row != `"7" `+want || missing != nil || err != nil {
			t.Errorf("code %q: got %q, %q, %t, %v, %v", code, key, row, ok, missing, err)
		}
	}
}

func TestRowsThatAreNotParsedKeepTheirTexts(t *testing.T) {
	for name, test := range map[string]struct {
		names   []string
		id      string
		omitted []bool
	}{
		"declined":       {[]string{"id", "code", "note"}, "0", nil},
		"omitted value":  {[]string{"id", "code", "note"}, "7", []bool{false, true, false}},
		"dropped column": {[]string{"id", "code", "gone"}, "7", nil},
		"like a marker":  {[]string{"note", "code", "id"}, "7", []bool{true, false, false}},
	} {
		d := parsingDecoder(t, describeTexts, test.names...)
		values := [][]byte{[]byte("a "), []byte(parsedMarker.String), []byte(test.id)}
		want, wantMissing := d.decodeTexts(values, test.omitted)
		decoded, missing, err := d.decodeNewRow(values, test.omitted)
		got := moveRow[[]sql.NullString](decoded)
		if _, _, isParsed := asParsed(got); isParsed || !slices.Equal(got, want) || !slices.Equal(missing, wantMissing) || err != nil {
			t.Errorf("%s: got %v, %v, %v, want %v, %v", name, got, missing, err, want, wantMissing)
		}
	}
}

func TestParsedRowsShareTheirAllocations(t *testing.T) {
	d := parsingDecoder(t, func([][]byte) (key, row string, ok bool) { return "key", "row", true }, "id", "code")
	values := [][]byte{[]byte("a "), nil, []byte("7")}
	allocations := testing.AllocsPerRun(10, func() {
		for range maxBatchRows {
			_, _, _ = d.decodeNewRow(values, nil)
		}
	})
	if allocations > 8 {
		t.Errorf("%v allocations for %d rows", allocations, maxBatchRows)
	}
}
