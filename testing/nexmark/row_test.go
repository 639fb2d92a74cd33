package nexmark

import (
	"strings"
	"testing"
)

func TestRowsThatDifferHaveOtherHashes(t *testing.T) {
	const long = "abcdefghijklmnopqrs"
	var r Row
	rows := []Row{r, r.Int(0), r.Int(0).Int(0), r.Int(1).Int(2), r.Int(2).Int(1), r.Text("ab").Text("c"), r.Text("a").Text("bc"), r.Text("a"), r.Text("a\x00"), r.Text(long)}
	for i := range long {
		rows = append(rows, r.Text(long[:i]+"_"+long[i+1:]))
	}
	first := map[Row]int{}
	for i, row := range rows {
		if j, ok := first[row]; ok {
			t.Errorf("rows %d and %d have one hash", j, i)
		}
		first[row] = i
	}
}

func TestAResultIsItsRowsInAnyOrder(t *testing.T) {
	row := func(a, b int64) Row { return Row(0).Int(a).Int(b) }
	var plain, corrected, crossed Result
	plain.Add(row(1, 2), 1)
	plain.Add(row(3, 4), 1)
	corrected.Add(row(3, 9), 1)
	corrected.Add(row(3, 9), -1)
	corrected.Add(row(3, 4), 1)
	corrected.Add(row(1, 2), 1)
	crossed.Add(row(1, 4), 1)
	crossed.Add(row(3, 2), 1)
	if plain != corrected || plain == crossed {
		t.Errorf("got %+v; corrected, %+v; with values of other rows, %+v", plain, corrected, crossed)
	}
}

func TestReferrers(t *testing.T) {
	var bids, large, withID float64
	var e Event
	for i := range int64(20_000) {
		if At(i, &e); e.Kind != Bid {
			continue
		}
		bids++
		channel, url := Referrer(&e)
		if channel == e.S1 {
			large++
		}
		if strings.Contains(url, "&channel_id=") {
			withID++
		}
	}
	if large/bids < 0.48 || large/bids > 0.52 || withID/bids < 0.43 || withID/bids > 0.47 {
		t.Errorf("of %v bids, %v have a large channel and %v an id", bids, large, withID)
	}
}
