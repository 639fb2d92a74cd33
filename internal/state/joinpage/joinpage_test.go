package joinpage

import (
	"errors"
	"reflect"
	"slices"
	"testing"
)

// The samples are stored state. Never change them.
const (
	pageSample = "\x01a\x00\x01\x02\x03\xe8\x03\x00\x00\x00\x00\x00\x00" + "\x01a\x01\x00\x00\x00"
	headSample = "\x03\xe8\x03\x00\x00\x00\x00\x00\x00" + "\xac\x02\xb0\x6d\x1c\x00" + "\x02\x1e\x01\x14" + pageSample

	deviationSample = "\x01a\x01b\x00" + "\x03\xe8\x03\x00\x00\x00\x00\x00\x00"
)

func TestStoredSamplesOpen(t *testing.T) {
	latest := Pane{Number: 3, At: 1000}
	wantRows := []Row{{Value: "a", FurtherCopies: 1, Matches: 2, Pane: latest}, {Value: "a", Copy: 1}}
	if rows, err := AppendRows(nil, pageSample); err != nil || !slices.Equal(rows, wantRows) {
		t.Errorf("got %+v, %v; want %+v", rows, err, wantRows)
	}
	if got := string(AppendPage(nil, wantRows...)); got != pageSample {
		t.Errorf("the page is encoded as %q, want %q", got, pageSample)
	}

	want := Head{Latest: latest, Sides: [2]Side{{Rows: 300, Bytes: 14000, Pages: 28}, {Rows: 2, Bytes: 30, Pages: 1, Inline: pageSample}}}
	var head Head
	if err := head.Decode(headSample); err != nil || !reflect.DeepEqual(head, want) {
		t.Errorf("got %+v, %v; want %+v", head, err, want)
	}
	if got := string(want.Append(nil)); got != headSample {
		t.Errorf("the head is encoded as %q, want %q", got, headSample)
	}

	want.Deviations = []Deviation{{Left: "a", Right: "b", Emitted: latest}}
	if err := head.Decode(headSample + deviationSample); err != nil || !reflect.DeepEqual(head, want) {
		t.Errorf("got %+v, %v; want %+v", head, err, want)
	}
}

func TestATruncatedHeadIsCorrupt(t *testing.T) {
	for n := range len(headSample) {
		if err := new(Head).Decode(headSample[:n]); !errors.Is(err, ErrCorrupt) {
			t.Errorf("the first %d bytes gave %v", n, err)
		}
	}
}

func FuzzDecodedRowsAreEncodedAgain(f *testing.F) {
	f.Add(pageSample)
	f.Add(string(AppendPage(nil, Row{Value: "a"}, Row{Matches: 300, Pane: Pane{Number: 128, At: -1}}, Row{Value: "b"})))
	f.Fuzz(func(t *testing.T, page string) {
		rows, err := AppendRows(nil, page)
		if err != nil {
			return
		}
		encoded := AppendPage(nil, rows...)
		for _, row := range rows {
			if !HasValue(encoded, row.Value) {
				t.Errorf("%q is not found in %q", row.Value, encoded)
			}
		}
		again, err := AppendRows(nil, string(encoded))
		if err != nil || !slices.Equal(again, rows) {
			t.Errorf("got %+v, %v; want %+v", again, err, rows)
		}
	})
}
