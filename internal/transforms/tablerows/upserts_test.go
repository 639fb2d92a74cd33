package tablerows

import (
	"reflect"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/util/peek"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A deleted key keeps its state until the watermark passes the deletion's timestamp plus the allowed lateness, also
// after it has been stored and loaded.
func TestUpsertTableForgetsDeletions(t *testing.T) {
	cell := state.NewValue[tableRow[*int]]("row")
	p := &packedRows[int]{rows: peek.NewArray(reflect.TypeFor[tableRow[int]]()), cell: cell, scope: state.NewLocal(cell), lateness: 20 * time.Microsecond}
	p.New(0)
	p.New(1)
	for row, expiry := range map[tableRow[int]]model.Timestamp{
		{At: 10, Said: 12, Pane: 3, Value: 7}: model.MaxTimestamp,
		{At: 1005, Said: 1005, Pane: NoRow}:   1025,
	} {
		p.rows.Set(0, &row)
		p.Unpack(0)
		p.Pack(1)
		loaded := *p.rows.At(1).(*tableRow[int])
		if loaded != row || p.Expiry(1) != expiry {
			t.Errorf("loaded %+v, which expires at %v; want %+v and %v", loaded, p.Expiry(1), row, expiry)
		}
	}
}
