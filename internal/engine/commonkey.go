package engine

import "reflect"

// sampledRows is about how many rows a KeyTally looks at.
const sampledRows = 256

// A KeyTally finds the key that most rows of some batches have. It prints keys, so it takes as long as thousands of
// elements do: it is for a sample now and then. The zero KeyTally is empty.
type KeyTally struct {
	counts map[string]int
	looks  int
	common string
}

// Add looks at some rows of a batch. It reports whether the sample is large enough, or the rows have no keys. Slow code
// gets batches of a row or two, so it may take many.
func (t *KeyTally) Add(batch any) (enough bool) {
	if t.counts == nil {
		t.counts = map[string]int{}
	}
	rows := reflect.ValueOf(batch).Elem().FieldByName("Rows")
	for i := 0; i < rows.Len(); i += max(1, rows.Len()/sampledRows) {
		row, keyed := rows.Index(i).Addr().Interface().(keyedElement)
		if !keyed {
			return true
		}
		k, _ := row.told()
		text := bounded(k)
		t.looks++
		if t.counts[text]++; t.counts[text] > t.counts[t.common] {
			t.common = text
		}
	}
	return t.looks >= sampledRows/4
}

// Common returns the key as text, and its part of the rows. The part is 0 if the rows have no keys.
func (t *KeyTally) Common() (key string, part float64) {
	return t.common, float64(t.counts[t.common]) / float64(max(1, t.looks))
}
