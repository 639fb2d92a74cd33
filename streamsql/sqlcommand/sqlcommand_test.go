package sqlcommand_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/millrace/millrace/io/tables/filetable"
	"github.com/millrace/millrace/streamsql/sqlcommand"
)

// A buffer collects output that several goroutines write.
type buffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

// The directive file writes a file, and sql runs its input with the flags that are its arguments.
func TestCommand(t *testing.T) {
	path, err := filepath.Abs("testdata/command")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
		if d.Cmd == "file" {
			if err := os.WriteFile(d.CmdArgs[0].Key, []byte(d.Input+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
			return ""
		}
		var args []string
		for _, arg := range d.CmdArgs {
			args = append(args, "-"+arg.String())
		}
		if d.Input != "" {
			args = append(args, d.Input)
		}
		var stdout, stderr buffer
		if code := sqlcommand.Run(args, &stdout, &stderr, filetable.Connector()); code != 0 {
			return fmt.Sprintf("%sexit %d: %s", &stdout.text, code, &stderr.text)
		}
		return stdout.text.String()
	})
}
