package commitbuffer

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func TestABatchOfAnySizeIsBinary(t *testing.T) {
	codec, err := NewCodec[string]()
	if err != nil {
		t.Fatal(err)
	}
	large := []string{"", "\x00", strings.Repeat("x", 64<<10)}
	for _, rows := range [][]string{large, large[:1]} {
		w := codec.Writer()
		for _, row := range rows {
			if err := w.Write(t.Context(), &row, nil); err != nil {
				t.Fatal(err)
			}
		}
		data, err := w.Prepare(t.Context())
		if err != nil || json.Valid(data) {
			t.Fatalf("%d rows: prepared %.40q, %v", len(rows), data, err)
		}

		batch, err := codec.Open(data)
		if err != nil {
			t.Fatal(err)
		}
		got := make([]string, len(batch.Elements))
		for i, e := range batch.Elements {
			if err := codec.Decode(e, &got[i]); err != nil {
				t.Fatal(err)
			}
		}
		if !slices.Equal(got, rows) {
			t.Errorf("got %.9q, want %.9q", got, rows)
		}
	}
}

const storedBinaryBatch = `{"v":3,"token":"T1","schema":"string","elements":null,"count":2}` + "\x00" + "\x02\x01a" + "\x01\x00"

func TestAStoredBinaryBatchOpens(t *testing.T) {
	batch, err := decodeBatch([]byte(storedBinaryBatch))
	if err != nil || batch.Token != "T1" || !slices.EqualFunc(batch.Elements, [][]byte{{1, 'a'}, {0}}, bytes.Equal) {
		t.Errorf("got %+v, %v", batch, err)
	}
}

func TestAStoredJSONBatchOpens(t *testing.T) {
	batch, err := decodeBatch([]byte(`{"v":1,"token":"T1","schema":"string","elements":["AWE=","AA=="]}`))
	if err != nil || batch.Token != "T1" || !slices.EqualFunc(batch.Elements, [][]byte{{1, 'a'}, {0}}, bytes.Equal) {
		t.Errorf("got %+v, %v", batch, err)
	}
}

func TestABinaryBatchOfAnotherLengthIsRejected(t *testing.T) {
	longer := []byte(storedBinaryBatch + "\x00")
	for n := range len(longer) + 1 {
		if batch, err := decodeBatch(longer[:n]); err == nil && n != len(storedBinaryBatch) {
			t.Errorf("%d bytes give %+v", n, batch)
		}
	}
}
