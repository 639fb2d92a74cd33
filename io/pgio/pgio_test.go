package pgio

import (
	"database/sql"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/internal/rowvar"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// The tests that need a server are in testing/databases/cdc.

func TestVisibilityAcrossTransactionIDWraparound(t *testing.T) {
	r, err := parseSnapshotRange("", "4294967290:4294967300:4294967290,4294967299")
	if err != nil {
		t.Fatal(err)
	}
	for xid, want := range map[uint32]bool{4294967289: true, 4294967290: false, 4294967295: true, 3: false, 4: false, 100: false} {
		if r.seesTransaction(xid) != want {
			t.Errorf("sees(%d) = %t, want %t", xid, !want, want)
		}
	}
}

func TestInvalidURLDoesNotRevealThePassword(t *testing.T) {
	for _, url := range []string{"postgres://ann:se/cret@127.0.0.1:port/db", "password='se cret"} {
		c := NewSource[struct{}](Options{URL: url, Table: "prices"})
		_, err := c.Splits(t.Context(), 1)
		if text := fmt.Sprint(err, c.(source.Described).Describe()); !strings.Contains(text, "Options.URL is invalid") || strings.Contains(text, "cret") {
			t.Errorf("got %q, want an error without the password", text)
		}
	}
}

func TestFieldsOfEmbeddedStructs(t *testing.T) {
	type Home struct {
		City    string `db:"home_city"`
		ID, Zip int
	}
	type Work struct {
		City string `db:"work_city"`
		Zip  int
	}
	type row struct {
		Home
		Work
		ID string // replaces Home.ID
	}
	if _, err := newDecoder(rowvar.New[row], newCapture[row](Options{}).fields, &table{}, []string{"id", "home_city", "work_city"}, []uint32{25, 25, 25}); err != nil {
		t.Errorf("ambiguous fields without a tag need no column, but got %v", err)
	}
	d, err := newDecoder(rowvar.New[row], newCapture[row](Options{}).fields, &table{}, []string{"id", "home_city", "work_city", "zip"}, []uint32{25, 25, 25, 23})
	if err != nil {
		t.Fatal(err)
	}
	decoded, missing, err := d.decode([][]byte{[]byte("a"), []byte("Oslo"), nil, []byte("7")}, []bool{false, false, true, false})
	got := moveRow[row](decoded)
	copyFields(&got, row{Work: Work{City: "Bergen"}}, missing)
	if want := (row{Home{"Oslo", 0, 7}, Work{"Bergen", 7}, "a"}); got != want || err != nil {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

// Checkpoints contain this text, so it must stay readable.
func TestStoredPosition(t *testing.T) {
	const stored = `{"cluster":"7","table":16384,"lsn":24000000,"skip":2,"time":"2024-02-29T12:00:00.000001Z","streaming":true,"last":"k","file":"16384",` +
		`"ranges":[{"after":"a","xmax":740,"running":[738]}],"until":24000100}`
	p, err := parsePosition(source.Split{Position: []byte(stored)})
	if got := p.toSplit().Position; err != nil || string(got) != stored {
		t.Errorf("got %s, %v", got, err)
	}
}

// A renamed field would be ignored and filled in from the server, which would silently disable its check.
func TestStoredPositionWithHistory(t *testing.T) {
	const stored = `{"cluster":"7","table":16384,"lsn":24000000,"time":"1970-01-01T00:00:00Z",` +
		`"catalog":{"publication":"millrace_prices","oid":"16390","xmin":"731","settings":"9e107d9d","memberships":["all","table:16391"],"file":"16384",` +
		`"columns":{"mood":{"number":"2","xmin":"730","file":"16384","labels":["0cc175b9"]}}},` +
		`"timeline":2,"commit":{"lsn":23999000,"time":1709208000000001},"server_start":"1709200000000000","key":"1 bigint;"}`
	want := position{Cluster: "7", Table: 16384, LSN: 24000000, Timeline: 2, Commit: commit{23999000, 1709208000000001}, ServerStart: "1709200000000000", Key: "1 bigint;",
		Catalog: &catalogVersion{Publication: "millrace_prices", OID: "16390", Xmin: "731", Settings: "9e107d9d", Memberships: []string{"all", "table:16391"}, File: "16384",
			Columns: map[string]columnVersion{"mood": {Number: "2", Xmin: "730", File: "16384", Labels: []string{"0cc175b9"}}}}}
	if got, err := parsePosition(source.Split{Position: []byte(stored)}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	if got := want.toSplit().Position; string(got) != stored {
		t.Errorf("got %s", got)
	}
}

func TestStoredPositionWithPartitions(t *testing.T) {
	const stored = `{"cluster":"7","table":16384,"lsn":24000000,"time":"1970-01-01T00:00:00Z",` +
		`"catalog":{"publication":"p","oid":"16390","xmin":"731","settings":"9e107d9d","memberships":["all"],"file":"0",` +
		`"partitions":{"16400":{"link":"732"},"16405":{"link":"733","file":"16405","empty_at":23999000}}}}`
	p, err := parsePosition(source.Split{Position: []byte(stored)})
	if got := p.toSplit().Position; err != nil || string(got) != stored {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestStoredPositionWithTypePartsAndGoKeys(t *testing.T) {
	const stored = `{"cluster":"7","table":16384,"lsn":24000000,"time":"1970-01-01T00:00:00Z",` +
		`"catalog":{"publication":"p","oid":"16390","xmin":"731","settings":"9e107d9d","memberships":["all"],"file":"16384",` +
		`"columns":{"mood":{"number":"2","xmin":"730","file":"16384","labels":["0cc175b9"],"parts":["16386:729","16388:1,2"],"horizon":"735","type":"mood"}}},"hashes_go_keys":true}`
	p, err := parsePosition(source.Split{Position: []byte(stored)})
	if got := p.toSplit().Position; err != nil || string(got) != stored {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestStoredPositionWithRowVersionsAndToastTables(t *testing.T) {
	const stored = `{"cluster":"7","table":16384,"lsn":24000000,"time":"1970-01-01T00:00:00Z",` +
		`"catalog":{"publication":"p","oid":"16390","xmin":"731","settings":"9e107d9d","row_versions":["(0,1)","(0,3)"],"memberships":["all"],"file":"16384","toast":"16387",` +
		`"partitions":{"16405":{"link":"733","file":"16405","toast":"16408"}}}}`
	p, err := parsePosition(source.Split{Position: []byte(stored)})
	if got := p.toSplit().Position; err != nil || string(got) != stored {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestStoredPositionOfAReread(t *testing.T) {
	const stored = `{"cluster":"7","table":16384,"lsn":24000000,"time":"1970-01-01T00:00:00Z",` +
		`"catalog":{"publication":"p","oid":"16390","xmin":"731","settings":"9e107d9d","memberships":["all"],"file":"16384","primary_key":"16388"},` +
		`"reread_at":24000100,"rereading":true,"reread":"2026-03-01"}`
	p, err := parsePosition(source.Split{Position: []byte(stored)})
	if got := p.toSplit().Position; err != nil || string(got) != stored {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestStoredPositionsOfAGroup(t *testing.T) {
	const shared = `{"cluster":"7","table":16384,"lsn":24000000,"time":"1970-01-01T00:00:00Z","streaming":true,` +
		`"catalog":{"publication":"p","oid":"16390","xmin":"731","settings":"9e107d9d","memberships":["all"],"file":"16384",` +
		`"columns":{"code":{"number":"2","xmin":"730","file":"16384","trimmed":true}}},"shared_slot":"millrace_items"}`
	p, err := parseMemberPosition(source.Split{Position: []byte(shared)})
	if got := p.toSplit().Position; err != nil || string(got) != shared || p.SharedSlot != "millrace_items" {
		t.Errorf("got %s, %v", got, err)
	}
	const unread = `{"cluster":"","table":0,"lsn":0,"time":"1970-01-01T00:00:00Z","unread":true}`
	if p, err := parseMemberPosition(source.Split{Position: []byte(unread)}); err != nil || !p.Unread {
		t.Errorf("got %+v, %v", p, err)
	}
}

func TestChangesRejectsReread(t *testing.T) {
	err := NewSource[struct{}](Options{URL: "dbname=shop", Table: "prices", Reread: "1"}).(source.Validator).Validate()
	if !strings.Contains(fmt.Sprint(err), "use Table or Upserts") {
		t.Errorf("got %v", err)
	}
}

func TestStoredSharedPosition(t *testing.T) {
	const tables = `{"tables":{"checking":{"cluster":"7","table":16384,"lsn":24000000,"time":"2024-02-29T12:00:00Z","streaming":true,"commit":{"lsn":23999000,"time":1709208000000000}},` +
		`"savings":{"cluster":"7","table":16390,"lsn":24000000,"time":"2024-02-29T12:00:00Z","streaming":true,"commit":{"lsn":23000000}}}`
	s := &sharedSource{newSlotCapture(Options{Slot: "bank"}), []*capture{{Options: Options{Table: "savings"}}, {Options: Options{Table: "checking"}}}}
	for _, stored := range []string{tables + `}`, tables + `,"marked":true}`} {
		r, err := s.Open(t.Context(), source.Split{Position: []byte(stored)})
		if err != nil {
			t.Fatal(err)
		}
		if got := r.Position(); got.ID != "slot" || string(got.Position) != stored || s.Describe() != "PostgreSQL shared slot bank" {
			t.Errorf("got split %s at %s of %s", got.ID, got.Position, s.Describe())
		}
	}
}

func TestCheckpointOfAnotherHistoryIsNotConfirmed(t *testing.T) {
	c := newCapture[struct{ ID int }](Options{URL: "dbname=shop", Table: "items"})
	stream := &confirmation{serverStart: "restored"}
	c.streamConfirmation.Store(stream)
	for _, step := range []struct {
		position position
		want     uint64
	}{
		{position{LSN: 10}, 9}, // older positions name no run of the server
		{position{LSN: 900, ServerStart: "original"}, 9},
		{position{LSN: 20, ServerStart: "restored"}, 19},
	} {
		err := c.Acknowledge(t.Context(), []source.Split{step.position.toSplit()})
		if got := stream.lsn.Load(); err != nil || got != step.want {
			t.Errorf("after %+v, confirmed %d (%v), want %d", step.position, got, err, step.want)
		}
	}
}

func TestAStoredPositionNamesItsOwnSlot(t *testing.T) {
	p, err := parseMemberPosition(source.Split{Position: []byte(`{"cluster":"7","table":16384,"lsn":100,"time":"2026-01-01T00:00:00Z","streaming":true,"own_slot":"orders"}`)})
	if err != nil || p.OwnSlot != "orders" {
		t.Errorf("got the slot %q and the error %v", p.OwnSlot, err)
	}
}

// Runners find optional interfaces by their methods, so a missing one would go unnoticed.
func TestTypedWrappersForwardEveryMethod(t *testing.T) {
	has := func(v any, name string) bool { return reflect.ValueOf(v).MethodByName(name).IsValid() }
	for m := range reflect.TypeFor[*reader]().Methods() {
		var wrapper any = new(typedReader[[]sql.NullString])
		if has(new(capture), m.Name) {
			wrapper = new(cdcSource[[]sql.NullString])
		}
		if !has(wrapper, m.Name) {
			t.Errorf("%T does not forward %s", wrapper, m.Name)
		}
	}
}

func TestReadingAllocatesNothingPerRow(t *testing.T) {
	type row struct{ ID, Cents int64 }
	c := newCapture[row](Options{})
	d, err := newDecoder(c.newRow, c.fields, &table{}, []string{"id", "cents"}, []uint32{20, 20})
	if err != nil {
		t.Fatal(err)
	}
	values := [][]byte{[]byte("1000"), []byte("500")}
	b := &batch{items: make([]changeWithPosition, maxBatchRows)}
	r := &typedReader[row]{untyped: &reader{session: new(session)}}
	allocations := testing.AllocsPerRun(10, func() {
		for i := range b.items {
			b.items[i].Row, _, _ = d.decode(values, nil)
		}
		r.untyped.batch = b
		r.untyped.next = 0
		var cents int64
		_, err := r.Read(t.Context(), maxBatchRows, func(c *Change[row], _ model.Timestamp) { cents += c.Row.Cents })
		if err != nil || cents != 500*maxBatchRows {
			t.Fatalf("got %d cents and the error %v", cents, err)
		}
	})
	if allocations > 8 {
		t.Errorf("%v allocations for %d rows", allocations, maxBatchRows)
	}
}
