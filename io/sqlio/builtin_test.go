package sqlio

import (
	"context"
	"database/sql"
	"runtime"
	"testing"
)

func TestOnlyBuiltInFunctionsAreRegistered(t *testing.T) {
	type row struct{ ID int }
	a, b := Upsert[row]("a", "id"), Upsert[row]("b", "id")
	runtime.GC()
	if x, y := builtinOf(a).upserter, builtinOf(b).upserter; x == nil || y == nil || x == y {
		t.Errorf("got the upserters %p and %p, want one for each function", x, y)
	}
	for i, own := range []Apply[row]{
		nil,
		func(context.Context, *sql.Tx, []row) error { return nil },
		func(ctx context.Context, tx *sql.Tx, rows []row) error { return a(ctx, tx, rows) },
	} {
		if builtinOf(own).upserter != nil {
			t.Errorf("function %d is registered", i)
		}
	}
}
