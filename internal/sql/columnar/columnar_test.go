package columnar

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
)

func TestBatchesOfLongRowsAreShort(t *testing.T) {
	const rows = 100
	row := value.RowOf([]value.Kind{value.Text}, value.Value{S: strings.Repeat("x", maxBufferedBytes/4)})
	total := 0
	receive := func(b *vector.Batch) {
		total += b.Len
		if b.Len != 4 {
			t.Fatalf("a batch has %d rows, want 4", b.Len)
		}
	}

	write := NewCollector([]value.Type{value.Text.Type()}).NewWriter(receive)
	pairs := pairBuffer{next: receive}
	for range rows {
		write(row)
		pairs.add("", row)
	}
	if total != 2*rows {
		t.Errorf("the batches have %d rows, want %d", total, 2*rows)
	}
}
