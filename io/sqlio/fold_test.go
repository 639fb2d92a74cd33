package sqlio

import (
	"errors"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/io/internal/commitbuffer"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

type pairChange = transforms.Change[model.KV[int, int]]

func encodeChanges(t *testing.T, changes []pairChange) (codec commitbuffer.Codec[pairChange], encoded [][]byte) {
	codec, err := commitbuffer.NewCodec[pairChange]()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range changes {
		e, err := codec.Encode(&c)
		if err != nil {
			t.Fatal(err)
		}
		encoded = append(encoded, e)
	}
	return codec, encoded
}

func applyChange(table map[int]int, c pairChange) {
	if c.Kind == transforms.Delete {
		delete(table, c.Old.Key)
	} else {
		table[c.New.Key] = c.New.Value
	}
}

func TestNetChangesLeaveTheSameTable(t *testing.T) {
	const keys = 5
	r := rand.New(rand.NewPCG(1, 1))
	for range 500 {
		got := map[int]int{0: 0, 1: 1}
		want := maps.Clone(got)
		var changes []pairChange
		for range r.IntN(20) {
			c := pairChange{Kind: transforms.Insert, New: model.KVOf(r.IntN(keys), r.IntN(3))}
			if old, exists := want[c.New.Key]; exists {
				c.Kind = []transforms.ChangeKind{transforms.Update, transforms.Delete}[r.IntN(2)]
				c.Old = model.KVOf(c.New.Key, old)
			}
			applyChange(want, c)
			changes = append(changes, c)
		}

		codec, encoded := encodeChanges(t, changes)
		net, _, err := foldChanges(codec, encoded, foldOrder(r.IntN(3)), keys)
		for _, e := range net {
			var c pairChange
			err = errors.Join(err, codec.Decode(e, &c))
			applyChange(got, c)
		}
		if err != nil || !maps.Equal(got, want) {
			t.Fatalf("%v: got %v, %v, want %v", changes, got, err, want)
		}
	}
}

func TestFoldingDoesNotDecodeAllOfALargeSnapshot(t *testing.T) {
	var changes []pairChange
	for key := range 4 {
		changes = append(changes, pairChange{Kind: transforms.Insert, New: model.KVOf(key, 0)})
	}
	codec, encoded := encodeChanges(t, changes)
	var undecodable []byte
	if _, _, err := foldChanges(codec, append(encoded, undecodable), deletionsFirst, 3); !errors.Is(err, errTooManyKeys) {
		t.Errorf("got %v, want %v", err, errTooManyKeys)
	}
}
