package sqlcommand_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/io/tables/filetable"
	"github.com/millrace/millrace/streamsql/sqlcommand"
)

// sqlExample matches a block of SQL, and the block with its output if one follows.
var sqlExample = regexp.MustCompile("```sql\n([^`]*)```\n(?:\n```text\n([^`]*)```)?")

// exampleFile matches the name and the content of a file that the examples read.
var exampleFile = regexp.MustCompile("`([\\w.]+)`:\n\n```csv\n([^`]*)```")

// An example that shows its output runs after the views and the tables of example files that the pages have defined before it.
func TestTheExamplesOfTheReference(t *testing.T) {
	var page []byte
	for _, name := range []string{"queries", "windows", "joins", "window-functions", "functions"} {
		text, err := os.ReadFile("../../docs/sql/" + name + ".md")
		if err != nil {
			t.Fatal(err)
		}
		page = append(page, text...)
	}
	t.Chdir(t.TempDir())
	var paths []string
	for _, match := range exampleFile.FindAllStringSubmatch(string(page), -1) {
		paths = append(paths, "path = '"+match[1]+"'")
		if err := os.WriteFile(match[1], []byte(match[2]), 0o666); err != nil {
			t.Fatal(err)
		}
	}

	var views, examples string
	for _, match := range sqlExample.FindAllStringSubmatch(string(page), -1) {
		sql, want := match[1], match[2]
		if want == "" {
			readsFile := slices.ContainsFunc(paths, func(path string) bool { return strings.Contains(sql, path) })
			if strings.HasPrefix(sql, "CREATE VIEW") || readsFile {
				views += sql
			}
			continue
		}
		examples += sql
		var stdout, stderr buffer
		sqlcommand.Run([]string{views + sql}, &stdout, &stderr, filetable.Connector())
		if got := stdout.text.String(); got != want {
			t.Errorf("%sgot:\n%s%s\nwant:\n%s", sql, got, &stderr.text, want)
		}
	}

	kinds := []string{"TUMBLE(", "HOP(", "SESSION(", "USING", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN", "CROSS JOIN", "NOT EXISTS", "LATERAL", "AS OF", "ROWS", "RANGE"}
	for _, kind := range slices.Concat(kinds, aggregate.WindowNames) {
		if !strings.Contains(examples, kind) {
			t.Errorf("the page has no example with %s", kind)
		}
	}
}

func TestAJobWithStoredStateHasNoCurrentTime(t *testing.T) {
	const sql = "CREATE MATERIALIZED VIEW v AS SELECT current_date"
	var stdout, stderr buffer
	code := sqlcommand.Run([]string{"-state-dir", t.TempDir(), sql}, &stdout, &stderr)
	if code == 0 || !strings.Contains(stderr.text.String(), "current_date has no value here") {
		t.Errorf("exit %d: %s", code, &stderr.text)
	}
}
