package dbtable

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/util/outage"
)

// A frozenServer never completes a connection.
type frozenServer struct{ driver.Connector }

func (frozenServer) Connect(ctx context.Context) (driver.Conn, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestListingTheColumnsOfAFrozenServerEndsWithAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := sql.OpenDB(frozenServer{})
		defer db.Close()
		if _, err := (catalog{db: db}).columns(t.Context()); !outage.Is(err) {
			t.Errorf("%v is not an outage", err)
		}
	})
}
