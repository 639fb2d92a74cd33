package cells_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/engine/cells"
	"github.com/millrace/millrace/internal/engine/cells/cellstest"
)

func TestAValueThatTheBackingCannotTakeIsRefused(t *testing.T) {
	defer func(was int) { *cells.MostValueBytes = was }(*cells.MostValueBytes)
	*cells.MostValueBytes = 1 << 22
	d := cellstest.New().Open(1 << 62)
	keys, texts, k := new(cells.Index[int]), cells.NewSlab[string](nil), 7
	c := cells.OpenPaged(d, cells.Declaration{Name: "texts", Form: cells.Plain(reflect.TypeFor[string]())}, keys, texts, idle{}, cells.EntrySize{})
	i, fresh := keys.Place(hashOf(k), &k)
	c.Came(i, fresh)
	*texts.At(i) = strings.Repeat("x", 1<<22)
	d.Freeze()
	if _, err := d.Save(10); err == nil || !strings.Contains(err.Error(), "saving texts of key 7: 4194309 bytes of it would be saved in one piece, and at most 4194304 can be") {
		t.Fatal(err)
	}
}
