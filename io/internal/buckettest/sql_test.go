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

func TestTheOptionsOfAURLAreNotPartOfTheExtensionInSQL(t *testing.T) {
	run := func(script string) string {
		t.Helper()
		var output strings.Builder
		if code := sqlcommand.Run([]string{"-format", "csv", script}, &output, t.Output(), filetable.Connector()); code != 0 {
			t.Fatalf("%s\nexits with %d", script, code)
		}
		return output.String()
	}

	for _, options := range []string{"region=eu-west-1", "endpoint=http://127.0.0.1:8333", "endpoint=http://store:8333"} {
		for _, name := range []string{"out.parquet", "out.tsv.gz"} {
			b, u := newMemoryBucket(t)
			path := u + "/" + name + "?" + options
			table := fmt.Sprintf("CREATE TABLE t (shop text, cents bigint) WITH (connector = 'file', path = '%s');", path)

			run(table + "INSERT INTO t VALUES ('north', 5)")
			if got := slices.Collect(maps.Keys(objects(t, b))); !slices.Contains(got, name) {
				t.Errorf("writing to %s gives the objects %q", path, got)
			}
			if got := run(table + "SELECT * FROM t"); got != "shop,cents\nnorth,5\n" {
				t.Errorf("reading %s gives %q", path, got)
			}
		}
	}
}
