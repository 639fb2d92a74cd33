package filetable_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/tables/filetable"
)

// joinOrder returns the tree of joins below n, such as "((a b) c)".
func joinOrder(n *logical.Node) string {
	switch op := n.Op.(type) {
	case *logical.Scan:
		name, _, _ := strings.Cut(strings.Trim(op.Table.Schema().Name, "'"), ".")
		return name
	case *logical.Join:
		sides := []string{joinOrder(n.Inputs[0]), joinOrder(n.Inputs[1])}
		slices.Sort(sides)
		return "(" + strings.Join(sides, " ") + ")"
	}
	return joinOrder(n.Inputs[0])
}

func TestJoinsLeaveTheWrittenOrderOnlyOnEvidence(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs large files")
	// The days are sparse, so their range is misleading. Half of the values of hot are 0, and the others are unique.
	tables := map[string]string{
		"sales":   "n / 1000 * 9999 AS day, n % 100 AS store, n * 7 % 400 AS item, n % 3000 AS w, n % 12000 AS p FROM generate_series(0, 29999)",
		"weather": "n / 100 * 9999 AS day, n / 100 AS date, n % 100 AS store, n AS w, n % 2 * n AS hot FROM generate_series(0, 2999)",
		"prices":  "n / 400 * 9999 AS day, n / 400 AS date, n % 400 AS item, n AS p, n % 2 * n AS hot, 'a' AS x, 'a' AS y FROM generate_series(0, 11999)",
	}
	const byNumbers = "'sales.*' s JOIN 'weather.*' w USING (w) JOIN 'prices.*' p ON p.p = s.p AND "
	const byDay = "'sales.*' JOIN 'weather.*' USING (day, store) JOIN 'prices.*' USING (day, item)"
	cases := []struct {
		name, from, pair string
		isJoined         bool
	}{
		{"a part of a composite key", byDay, "(prices weather)", false},
		{"filters that remove nothing", byDay + " WHERE x LIKE 'a%' AND y LIKE 'a%' AND lower(x) = 'a'", "(prices weather)", false},
		{"a skewed key", byNumbers + "p.hot = w.hot", "(prices weather)", false},
		{"correlated columns", byNumbers + "p.day = w.day AND p.date = w.date", "(prices weather)", false},
		{"a computed key", byNumbers + "(p.p > 5) = (w.w > 5)", "(prices weather)", false},
		{"a bad written order", "'weather.*' JOIN 'prices.*' USING (day) JOIN 'sales.*' USING (day, store, item)", "(prices weather)", false},
		{"a unique key", byNumbers + "p.p = w.w", "(prices weather)", true},
		{"a selective filter", byDay + " WHERE prices.p = 7", "(prices sales)", true},
	}
	extensions := []string{"parquet", "csv", "csv.gz", "jsonl"}
	for _, extension := range extensions[:thorough.Size(2, len(extensions))] {
		inDirectory(t, nil)
		for name, rows := range tables {
			if _, log, code := run(fmt.Sprintf("COPY (SELECT %s t(n)) TO '%s.%s'", rows, name, extension)); code != 0 {
				t.Fatal(log)
			}
		}
		for _, c := range cases {
			statements, err := syntax.Parse("SELECT count(*) FROM " + strings.ReplaceAll(c.from, "*", extension))
			if err != nil {
				t.Fatal(err)
			}
			s := script.New()
			s.Transient = true
			filetable.Connector()(s)
			got := joinOrder(s.Bind(statements[0].(*syntax.Query)).Node)
			if strings.Contains(got, c.pair) != c.isJoined {
				t.Errorf("%s in %s: the order is %s; want %s in it: %v", c.name, extension, got, c.pair, c.isJoined)
			}
		}
	}
}
