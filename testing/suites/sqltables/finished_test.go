package sqltables_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

func TestAFinishedJobRefusesEditedSQL(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	input := filepath.Join(dir, "in.csv")
	sqljob.Must(t, os.WriteFile(input, []byte("n\n1\n2\n"), 0o600))
	script := func(filter string) string {
		return fmt.Sprintf("CREATE TABLE o (n bigint) WITH (connector = 'file', path = '%s'); INSERT INTO o SELECT n FROM '%s' %s",
			filepath.Join(dir, "out.csv"), input, filter)
	}
	state := filepath.Join(dir, "state")
	for range 2 {
		sqljob.Run(t, script(""), "-state-dir", state)
	}
	sqljob.Start(t, script("WHERE n > 1"), "-state-dir", state).Fails("already finished", "new state directory")
}
