package main

import (
	"flag"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/tables/filetable"
	"github.com/millrace/millrace/streamsql/sqlcommand"
)

var (
	rewrite = flag.Bool("rewrite", false, "write the output of the commands into the manual")
	session = regexp.MustCompile("(?s)(```console\n\\$ [^\"]*millrace[ -]sql \"([^\"]*)\"\n)(.*?)```")
)

// alertLine matches the log line of a data warning or an outage.
var alertLine = regexp.MustCompile(`.* (code=|finding=server-unavailable).*`)

func TestTheManualShowsTheOutputOfItsCommands(t *testing.T) {
	t.Chdir("../..")
	for _, path := range []string{"README.md", "docs/tutorial/sql.md"} {
		page, err := os.ReadFile(path)
		if err != nil || !session.Match(page) {
			t.Fatalf("%s has no command; error: %v", path, err)
		}
		want := session.ReplaceAllStringFunc(string(page), func(block string) string {
			var output, log strings.Builder
			parts := session.FindStringSubmatch(block)
			if code := sqlcommand.Run([]string{parts[2]}, &output, io.MultiWriter(&log, t.Output()), filetable.Connector()); code != 0 || output.String() != parts[3] && !*rewrite {
				t.Errorf("%s: %s\nexits with %d and prints:\n%s", path, parts[2], code, &output)
			}
			if line := alertLine.FindString(log.String()); line != "" {
				t.Errorf("%s: %s\nlogs %s", path, parts[2], line)
			}
			return parts[1] + output.String() + "```"
		})
		if *rewrite {
			if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}
