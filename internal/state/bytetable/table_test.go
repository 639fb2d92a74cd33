package bytetable

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/millrace/millrace/model"
)

// A checkedTable compares a Table with a map. It overwrites the memory that the table frees.
type checkedTable struct {
	Table
	t         *testing.T
	want      map[string]Record
	allocated int
}

func newCheckedTable(t *testing.T, budget int64) *checkedTable {
	c := &checkedTable{t: t, want: map[string]Record{}}
	c.end = positionMask - 5000 // so that the positions in the index wrap around
	c.Clear()
	c.Configure(func(n int) ([]byte, func()) {
		b := make([]byte, n)
		c.allocated += n
		return b, func() {
			c.allocated -= n
			copy(b, bytes.Repeat([]byte{0x55}, n))
		}
	}, budget)
	return c
}

// take checks a record that is leaving the table.
func (c *checkedTable) take(at Position) {
	got := c.Read(at)
	if want := c.want[string(got.Key)]; !reflect.DeepEqual(got, want) {
		c.t.Fatalf("got %v, want %v", got, want)
	}
	delete(c.want, string(got.Key))
}

func (c *checkedTable) replace(r Record) {
	at, found := c.Find(r.Hash, r.Key)
	if _, want := c.want[string(r.Key)]; found != want || found && !c.MayContain(r.Hash) {
		c.t.Fatalf("key %s: found is %t, want %t", r.Key, found, want)
	}
	if found {
		c.take(at)
		c.Remove(at)
	}
	if c.Add(&r) {
		r.Hash = ShortHash(r.Hash)
		c.want[string(r.Key)] = r
	}
}

func (c *checkedTable) removeEarliest(kind int) {
	want := Never
	for _, r := range c.want {
		want = min(want, r.Due[kind])
	}
	at, due := c.Earliest(kind)
	if due != want || due < Never && c.Read(at).Due[kind] != due {
		c.t.Fatalf("the earliest time is %d, want %d", due, want)
	}
	if due < Never {
		c.take(at)
		c.Remove(at)
	}
}

func randomRecord(random *rand.Rand, keys, maxSize int) Record {
	key := random.IntN(keys)
	r := Record{Key: fmt.Appendf(nil, "%0*d", key%20, key), Flags: byte(random.Int())}
	r.Hash = uint64(key/2)<<24 | uint64(key) // pairs of keys collide
	r.Value = bytes.Repeat([]byte{r.Flags}, random.IntN(maxSize))
	for kind := range r.Due {
		r.Due[kind] = []model.Timestamp{Never, model.MinTimestamp, model.Timestamp(random.Int64())}[random.IntN(3)]
	}
	return r
}

func TestATableBehavesLikeAMap(t *testing.T) {
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		budget := int64(MinBytes) << random.IntN(10)
		keys, maxSize := 1+random.IntN(500), 1+random.IntN(300)
		c := newCheckedTable(t, budget)
		for range 3000 {
			switch random.IntN(20) {
			case 0:
				c.removeEarliest(random.IntN(3))
			case 1, 2:
				c.Shrink(budget, c.take)
				if int64(c.allocated) > budget {
					t.Fatalf("%d bytes are allocated of %d", c.allocated, budget)
				}
			default:
				c.replace(randomRecord(random, keys, maxSize))
			}
		}
		for c.Len() > 0 {
			c.take(c.Oldest())
			c.Remove(c.Oldest())
			c.Shrink(MaxBytes, nil)
		}
		if len(c.want) > 0 || c.allocated > int(c.Bytes()) {
			t.Fatalf("%d records are missing, and %d bytes are allocated", len(c.want), c.allocated)
		}
	}
}

func TestReplacedRecordsDoNotAccumulate(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	c := newCheckedTable(t, 256<<10)
	for range 50_000 {
		c.replace(randomRecord(random, 500, 50))
		c.Shrink(MaxBytes, nil)
	}
	if c.Len() != 500 || c.Bytes() > 4*c.liveBytes {
		t.Errorf("%d records of %d bytes take %d", c.Len(), c.liveBytes, c.Bytes())
	}
}

func TestATinyRecordTakesAtMost21BytesMore(t *testing.T) {
	const keyBytes, valueBytes = 4, 8
	random := rand.New(rand.NewPCG(1, 0))
	var table Table
	table.Configure(nil, 1<<20)
	for key := range uint32(200_000) {
		r := Record{Hash: random.Uint64(), Key: binary.BigEndian.AppendUint32(nil, key), Value: make([]byte, valueBytes), Due: DueTimes{Never, Never, Never}}
		table.Add(&r)
		if n := int64(table.Len()); n > 50_000 && table.Bytes() > n*(keyBytes+valueBytes+21) {
			t.Fatalf("%d records take %d bytes", n, table.Bytes())
		}
	}
}
