// Package clickhousetable is the SQL connector 'clickhouse', which writes through package clickhouseio. See
// docs/connectors/clickhouse.md.
package clickhousetable

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/clickhouseio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

// Connector returns the option that registers the connector.
func Connector() streamsql.Option {
	return func(s *script.Session) {
		s.Connectors["clickhouse"] = &script.Connector{
			Name: "clickhouse", Write: write, StoresByKey: true, OmitsColumns: true,
			Options: []string{"url", "table", "user", "max_rows", "max_bytes", "at_least_once", "ownership"}, Secrets: []string{"password"},
		}
	}
}

func write(t *script.Table, out script.Output) error {
	if out.Updating && t.Key == nil {
		return fmt.Errorf("the result is updating, and table %s can only append rows; declare its PRIMARY KEY, or group by a window so that each row is final", t.Name)
	}
	o := clickhouseio.Options{
		URL: t.Required("url"), User: t.Text("user", ""), Password: t.Text("password", ""), Table: t.Text("table", t.Name),
		MaxRows: t.Int("max_rows", 0), MaxBytes: t.Int("max_bytes", 0), AtLeastOnce: t.Bool("at_least_once"),
	}
	if u, err := url.Parse(o.URL); err == nil && (u.User != nil || u.Query().Has("password")) {
		// The error has no position, which would show the secret.
		syntax.Pos{}.Fail("the url of table %s has credentials; use the options user and password = env('NAME')", t.Name)
	}
	for _, i := range t.Key {
		o.Key = append(o.Key, t.Columns[i].Name)
	}
	encode := encoder(t, out.Omitted)
	records := transforms.Map(out.Rows, func(kv plan.Pair) script.Record { return encode(kv.Value) }, model.Name(out.Name+"/records"))
	to := clickhouseio.Sink[script.Record](o)
	to.(interface{ SetJSONPaths([][]string) }).SetJSONPaths(jsonPaths(nil, t.Columns))
	transforms.Write(records, to, model.Name(out.Name))
	return nil
}

// jsonPaths returns the path of each value of type json in the fields. The elements of an array have no name.
func jsonPaths(prefix []string, fields []value.Field) (paths [][]string) {
	for _, f := range fields {
		path := append(slices.Clone(prefix), f.Name)
		if f.Type.Kind == value.JSON {
			paths = append(paths, path)
		}
		paths = append(paths, jsonPaths(path, f.Type.Fields)...)
	}
	return paths
}

// encoder returns a function that encodes a row, with each column of type json as a string with its text.
// The server applies its defaults to the omitted columns.
func encoder(t *script.Table, omitted []string) func(value.Row) script.Record {
	var columns []value.Field
	var positions []int
	for i, c := range t.Columns {
		if !slices.Contains(omitted, c.Name) {
			columns = append(columns, c)
			positions = append(positions, i)
		}
	}

	var documents []int
	var kinds []value.Kind
	for i, c := range columns {
		if c.Type.Kind == value.JSON {
			columns[i].Type = value.Text.Type()
			documents = append(documents, i)
		}
		kinds = append(kinds, columns[i].Type.Kind)
	}
	encode := script.Encoder(columns, t.Zone)
	if len(documents) == 0 && len(omitted) == 0 {
		return encode
	}
	return func(r value.Row) script.Record {
		values := make([]value.Value, len(columns))
		for i := range values {
			values[i] = r.Get(positions[i])
		}
		for _, i := range documents {
			if !values[i].Null {
				// Marshal gives the document the same spacing as a nested one. It cannot fail for valid JSON.
				text, _ := json.Marshal(json.RawMessage(value.AppendJSON(nil, value.JSON.Type(), values[i], t.Zone)))
				values[i].S = string(text)
			}
		}
		return encode(value.RowOf(kinds, values...))
	}
}
