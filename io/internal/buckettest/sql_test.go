package buckettest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/tables/filetable"
	"github.com/millrace/millrace/streamsql/sqlcommand"
)

// runSQL runs a script, and returns what it prints.
func runSQL(t *testing.T, script string) string {
	t.Helper()
	var output strings.Builder
	if code := sqlcommand.Run([]string{"-format", "csv", script}, &output, t.Output(), filetable.Connector()); code != 0 {
		t.Fatalf("%s\nexits with %d", script, code)
	}
	return output.String()
}

func TestTheOptionsOfAURLAreNotPartOfTheExtensionInSQL(t *testing.T) {
	for _, options := range []string{"region=eu-west-1", "endpoint=http://127.0.0.1:8333", "endpoint=http://store:8333"} {
		for _, name := range []string{"out.parquet", "out.tsv.gz"} {
			b, u := newMemoryBucket(t)
			path := u + "/" + name + "?" + options
			table := fmt.Sprintf("CREATE TABLE t (shop text, cents bigint) WITH (connector = 'file', path = '%s');", path)

			runSQL(t, table+"INSERT INTO t VALUES ('north', 5)")
			if got := slices.Collect(maps.Keys(objects(t, b))); !slices.Contains(got, name) {
				t.Errorf("writing to %s gives the objects %q", path, got)
			}
			if got := runSQL(t, table+"SELECT * FROM t"); got != "shop,cents\nnorth,5\n" {
				t.Errorf("reading %s gives %q", path, got)
			}
		}
	}
}

// A checkpoint lists files by name, so a sink that worked in b1ae837f must keep that release's names.
func TestAShardedSQLSinkKeepsTheNamesOfStoredJobs(t *testing.T) {
	for _, tt := range []struct{ urlOptions, tableOptions, want string }{
		{"endpoint=http://store:9000", ", format = 'csv'", "out.csv-00000-of-00002"},
		{"endpoint=http://store:9000", "", "out-00000-of-00002.csv"},
		{"endpoint=http://127.0.0.1:9000", ", format = 'csv'", "out-00000-of-00002.csv"},
		{"region=eu-west-1", ", format = 'csv'", "out-00000-of-00002.csv"},
	} {
		b, u := newMemoryBucket(t)
		table := fmt.Sprintf("CREATE TABLE t (n bigint) WITH (connector = 'file', path = '%s/out.csv?%s', shards = 2%s);", u, tt.urlOptions, tt.tableOptions)

		runSQL(t, table+"INSERT INTO t VALUES (1)")
		if got := slices.Sorted(maps.Keys(objects(t, b))); !slices.Contains(got, tt.want) {
			t.Errorf("%s\nwrites the objects %q, want %s among them", table, got, tt.want)
		}
	}
}
