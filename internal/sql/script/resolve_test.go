package script

import (
	"errors"
	"log/slog"
	"net"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
)

func TestAJobStartsWithItsStoredColumnsDuringAnOutage(t *testing.T) {
	columns := schema{{Name: "id", Type: "bigint", InKey: true}, {Name: "shop", Type: "text"}}
	stored := resolved.Record{Schemas: []resolved.Schema{{Table: "orders", Columns: columns}}}
	refused := &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	rejected := errors.New("password authentication failed")

	start := func(record resolved.Record, failure error) (_ schema, err error) {
		defer syntax.Catch(&err)
		statements, err := syntax.Parse("CREATE TABLE orders WITH (connector = 'server')")
		if err != nil {
			t.Fatal(err)
		}
		configure := func(s *Session) {
			infer := func(*Table) ([]value.Field, error) { return nil, failure }
			s.Connectors["server"] = &Connector{Name: "server", StoresSchema: true, Infer: infer}
		}

		var p model.Pipeline
		read := func() (resolved.Record, error) { return record, nil }
		defer resolved.Offer(&p, resolved.StoredJob{Read: read, Log: slog.New(slog.DiscardHandler)})()
		s := New()
		configure(s)
		s.ResolveSchemas(&p, statements, configure)
		s.Execute(&p, statements[0])
		return s.tables["orders"].schema, nil
	}

	if got, err := start(stored, refused); err != nil || !slices.Equal(got, columns) {
		t.Errorf("during an outage: got the columns %v and the error %v", got, err)
	}
	if _, err := start(stored, rejected); !errors.Is(err, rejected) {
		t.Errorf("with a wrong password: got %v", err)
	}
	if _, err := start(resolved.Record{IsNew: true}, refused); !errors.Is(err, refused) {
		t.Errorf("at the first start: got %v", err)
	}
}
