// Package clickhousetable is the SQL connector 'clickhouse', which writes through package clickhouseio. See
// docs/connectors/clickhouse.md.
package clickhousetable

import (
	"fmt"
	"net/url"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/io/clickhouseio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

// Connector returns the option that registers the connector.
func Connector() streamsql.Option {
	return func(s *script.Session) {
		s.Connectors["clickhouse"] = &script.Connector{
			Name: "clickhouse", Write: write, Options: []string{"url", "table", "user", "max_rows", "max_bytes"}, Secrets: []string{"password"},
		}
	}
}

func write(t *script.Table, out script.Output) error {
	if out.Updating && t.Key == nil {
		return fmt.Errorf("the result is updating, and table %s can only append rows; declare its PRIMARY KEY, or group by a window so that each row is final", t.Name)
	}
	o := clickhouseio.Options{
		URL: t.Required("url"), User: t.Text("user", ""), Password: t.Text("password", ""), Table: t.Text("table", t.Name),
		MaxRows: t.Int("max_rows", 0), MaxBytes: t.Int("max_bytes", 0),
	}
	if u, err := url.Parse(o.URL); err == nil && (u.User != nil || u.Query().Has("password")) {
		// The error has no position, which would show the secret.
		syntax.Pos{}.Fail("the url of table %s has credentials; use the options user and password = env('NAME')", t.Name)
	}
	for _, i := range t.Key {
		o.Key = append(o.Key, t.Columns[i].Name)
	}
	encode := script.Encoder(t.Columns, t.Zone)
	records := transforms.Map(out.Rows, func(kv plan.Pair) script.Record { return encode(kv.Value) }, model.Name(out.Name+"/records"))
	transforms.Write(records, clickhouseio.Sink[script.Record](o), model.Name(out.Name))
	return nil
}
