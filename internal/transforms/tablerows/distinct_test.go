package tablerows

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/util/peek"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// newInitialCheck returns a check of words whose key is their first letter.
func newInitialCheck(t *testing.T) DistinctKeyCheck {
	rowCoder, err := coder.ForType(reflect.TypeFor[string]())
	if err != nil {
		t.Fatal(err)
	}
	return NewDistinctKeyCheck(&SinkKey{
		Append: func(dst []byte, row any) ([]byte, error) { return append(dst, (*row.(*string))[0]), nil },
		Format: func(row any) string { return *row.(*string) },
	}, rowCoder)
}

func TestRowsWithOneDigestCollideOnlyIfTheirKeysAreEqual(t *testing.T) {
	check := newInitialCheck(t)
	stored := &rowsByDigest{first: peek.NewArray(reflect.TypeFor[[]byte]()), others: map[backend.Entry][][]byte{}}
	stored.New(0)
	for _, step := range []struct{ word, collision string }{
		{word: "ant"}, {word: "bee"}, {word: "cat"}, {word: "bee"},
		{"ape", "ant and ape"}, {"cow", "cat and cow"},
	} {
		row, _ := check.rowCoder.Append(nil, &step.word)
		err := check.admit(stored, 0, row)
		if (err == nil) != (step.collision == "") || !strings.Contains(fmt.Sprint(err), step.collision) {
			t.Errorf("%s: got the error %v, want %q", step.word, err, step.collision)
		}
	}
}

func TestRowsForASingleTaskHaveDistinctDigestsInOneKeyGroup(t *testing.T) {
	hash, _ := coder.HashOf[uint64]()
	digests := map[uint64]bool{}
	encode := newInitialCheck(t).NewEncoder(nil, true, func(_ *model.Meta, kv *model.KV[uint64, checkedRow]) {
		digests[kv.Key] = true
		if group := backend.KeyGroup(hash(&kv.Key), backend.DefaultKeyGroups); group != 0 {
			t.Errorf("a row is in key group %d", group)
		}
	})
	for letter := 'a'; letter <= 'z'; letter++ {
		encode(new(model.Meta), new(string(letter)))
	}
	if len(digests) != 26 {
		t.Errorf("26 keys have %d digests", len(digests))
	}
}

func TestASerializedRowIsDecoded(t *testing.T) {
	check := newInitialCheck(t)
	var sent, received checkedRow
	check.NewEncoder(nil, false, func(_ *model.Meta, kv *model.KV[uint64, checkedRow]) { sent = kv.Value })(&model.Meta{Timestamp: 7}, new("ant"))
	elementCoder, err := coder.For[checkedRow]()
	if err != nil {
		t.Fatal(err)
	}
	data, err := elementCoder.Append(nil, &sent)
	if err == nil {
		_, err = elementCoder.Decode(data, &received)
	}
	if err != nil {
		t.Fatal(err)
	}

	for _, element := range []*checkedRow{&sent, &received} {
		var word string
		if err := check.DecodeRow(element, &word); err != nil || word != "ant" || element.encoded.Meta().Timestamp != 7 {
			t.Errorf("got %q from %+v: %v", word, element.encoded, err)
		}
	}
}
