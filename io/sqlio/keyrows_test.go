package sqlio

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/model"
)

// A grade has no valid zero value.
type grade uint8

func (g grade) MarshalBinary() ([]byte, error) { return []byte{byte(g)}, nil }

func (g *grade) UnmarshalBinary(b []byte) error {
	if len(b) != 1 || b[0] == 0 {
		return errors.New("invalid grade")
	}
	*g = grade(b[0])
	return nil
}

type audit struct {
	Author string
	At     time.Time
}

type review struct {
	ID    int
	Text  *string
	Grade grade
	audit
}

func keyRowOf[T any](t *testing.T, row T, key ...string) (keyRow T, isAbridged bool) {
	t.Helper()
	keys, err := (&upserter{keyColumns: key, row: layoutOf[T]()}).keyReader()
	if err != nil {
		t.Fatal(err)
	}
	var d mirror.Destination
	d.SetFields(reflect.TypeFor[T](), mirroredFields(keys))
	if d.KeyRows == nil {
		return row, false
	}
	d.KeyRows.Copy(&keyRow, &row)
	return keyRow, true
}

func TestAKeyRowKeepsTheKeyAndTheFieldsThatDecodeThemselves(t *testing.T) {
	at := time.Unix(1, 0)
	got, _ := keyRowOf(t, review{ID: 1, Text: new("fine"), Grade: 2, audit: audit{"reader", at}}, "id")
	if want := (review{ID: 1, Grade: 2, audit: audit{At: at}}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestAKeyRowKeepsTheKeyOfAKV(t *testing.T) {
	if got, _ := keyRowOf(t, model.KVOf(1, "one"), "key"); got != model.KVOf(1, "") {
		t.Errorf("got %v, want only the key", got)
	}
	if _, isAbridged := keyRowOf(t, model.KVOf(1, "one"), "value"); isAbridged {
		t.Error("a row has lost a field that is its own key, or the table's")
	}
}
