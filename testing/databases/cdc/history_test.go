package cdc_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// control runs a subcommand of testing/services/postgres.
func control(t *testing.T, subcommand string) {
	t.Helper()
	format := os.Getenv("MILLRACE_POSTGRES_CONTROL")
	if format == "" {
		t.Skipf("enable with: MILLRACE_POSTGRES_CONTROL='PATH %%s', where PATH is the built testing/services/postgres")
	}
	command := strings.Fields(fmt.Sprintf(format, subcommand))
	if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

const writeOtherWAL = "SELECT pg_logical_emit_message(true, 'other', repeat('x', 1000000))"

func TestRestoredServer(t *testing.T) {
	for name, test := range map[string]struct{ how, lost, written, want string }{
		"lost change":      {"restore", updateFirst, "SELECT 1", "is missing"},
		"skipped change":   {"restore", writeOtherWAL, updateFirst, "is new"},
		"lagging replica":  {"promote", updateFirst, "SELECT 1", "does not include timeline"},
		"harmless restore": {"restore", writeOtherWAL, "SELECT 1", ""},
		"harmless replica": {"promote", writeOtherWAL, "SELECT 1", ""},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDatabase(t, items, two)
			c := consume[item](d)
			c.take(all)
			d.exec("UPDATE items SET n = 1 WHERE id = 2")
			c.take(all)
			c.restart()
			control(t, "backup")
			d.exec(test.lost)
			c.take(all)
			c.restart()
			control(t, test.how)
			d.exec(test.written, writeOtherWAL, writeOtherWAL, "DELETE FROM items WHERE id = 2")
			c.acknowledge(c.Position()) // as a runner does after restoring a checkpoint
			if test.want == "" {
				c.expect("delete {2 0 } without [N Note]")
				return
			}
			c.expectError(test.want)
			c.restart()
			c.expectError("history differs")
			must(t, c.Close())
			consume[item](d).expect(fmt.Sprintf("snapshot {1 %d a}", d.int("SELECT n FROM items")))
		})
	}
}

func TestPositionWithoutOptionalFields(t *testing.T) {
	d := newDatabase(t, items, two)
	c := consume[item](d)
	reopen := func() {
		at := c.Position()
		var fields map[string]json.RawMessage
		must(t, json.Unmarshal(at.Position, &fields))
		maps.DeleteFunc(fields, func(name string, _ json.RawMessage) bool {
			return slices.Contains([]string{"catalog", "timeline", "commit", "server_start", "key"}, name)
		})
		at.Position, _ = json.Marshal(fields)
		c.open(at)
	}
	c.take(1)
	reopen()
	c.expect("snapshot {2 0 b}")
	d.exec("UPDATE items SET n = 1")
	c.take(1)
	reopen()
	c.expect("update {2 1 b}")
}

func TestServerRestoredDuringTheSnapshot(t *testing.T) {
	for _, read := range []int{1, 2} {
		t.Run(fmt.Sprint(read, " rows"), func(t *testing.T) {
			d := newDatabase(t, items, two)
			d.requireVersion(14)
			c := consume[item](d)
			control(t, "backup")
			d.exec(updateFirst)
			c.take(read)
			c.restart()
			control(t, "restore")
			d.exec(writeOtherWAL)
			c.expectError("history differs")
			must(t, c.Close())

			c = consume[item](d)
			if got := c.take(1); got[0].Row.N != 0 {
				t.Errorf("the new snapshot has %v", got)
			}
			c.restart()
			control(t, "backup")
			control(t, "restore") // loses nothing
			c.expect("snapshot {2 0 b}")
		})
	}
}
