package pgio

import (
	"slices"
	"testing"
	"time"
)

func TestKeysWithSeveralTextsChangeShardsOnlyInAnOldPosition(t *testing.T) {
	table := newUpsertSource(new(capture), func(n int) int { return n }).capture
	for cast, want := range map[string]bool{
		"numeric":                                true,
		"interval":                               true,
		`citext COLLATE "default"`:               true,
		"text COLLATE ignore_case":               true,
		"numeric(10,2)":                          false,
		"timestamp(3) with time zone":            false,
		`character varying(9) COLLATE "default"`: false,
	} {
		key := []keyColumn{{name: "shop", cast: "bigint"}, {name: "id", cast: cast}}
		if got := table.keysCanChangeShards(key, position{}); got != want {
			t.Errorf("%s: got %v", cast, got)
		}
		if table.keysCanChangeShards(key, position{HashesGoKeys: true}) || new(capture).keysCanChangeShards(key, position{}) {
			t.Errorf("%s: the shard does not depend on the text", cast)
		}
	}
}

func TestAnInsertionIsLaterThanTheDeletionsInOtherShards(t *testing.T) {
	s := &stream{session: new(session), keysMove: true, lastDeletionTime: -1}
	s.lead = s
	for _, op := range []Op{Insert, Delete, Insert, Insert, Update, Truncate, Insert} {
		s.addChange(Change[any]{Op: op}, nil)
	}

	var got []int64
	for _, c := range s.pending {
		got = append(got, c.timestamp.Time().Sub(time.Unix(0, 0)).Microseconds())
	}
	if want := []int64{0, 0, 1, 1, 1, 1, 2}; !slices.Equal(got, want) {
		t.Errorf("got the times %v, want %v", got, want)
	}
}
