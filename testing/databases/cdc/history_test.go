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

// passLastCommit makes the slot confirm a later LSN than the table's last change, and the reader a still later one.
func passLastCommit(d database, c *consumer[item]) {
	d.exec(writeOtherWAL)
	c.take(all)
	c.restart()
	c.acknowledge(c.Position())
	d.exec("CHECKPOINT", writeOtherWAL) // saves the slot
	c.take(all)
	c.restart()
}

func TestAnOrdinaryRestartIsVerified(t *testing.T) {
	for _, how := range []string{"start", "kill"} {
		d := newDatabase(t, items, two)
		c := consume[item](d)
		c.take(all)
		c.restart()
		control(t, how) // before any change
		d.exec(updateFirst)
		c.expect("update {1 1 a}")

		passLastCommit(d, c)
		control(t, how)
		d.exec(updateFirst)
		c.expect("update {1 2 a}")
		must(t, c.Close())
	}
}

// restoreWithNewSlot restores a backup as if it had no slots. The new slot is after the lost change, and before the checkpoint.
func (d database) restoreWithNewSlot(t *testing.T) {
	control(t, "restore")
	d.dropSlot()
	d.exec("SELECT pg_logical_emit_message(true, 'other', repeat('x', 500000))", "SELECT pg_create_logical_replication_slot('"+d.Slot+"', 'pgoutput')",
		writeOtherWAL, writeOtherWAL, writeOtherWAL)
}

func TestARestoredServerWithANewSlotFailsChanges(t *testing.T) {
	d := newDatabase(t, items, two)
	c := consume[item](d)
	c.take(all)
	c.restart()
	control(t, "backup")
	d.exec(updateFirst)
	passLastCommit(d, c)
	d.restoreWithNewSlot(t)
	c.accept(&d.Options, "as after a restore from a backup")
	c.expect()
}

func TestARestoredServerWithANewSlotIsReadAgain(t *testing.T) {
	forEachSlotKind(t, "", func(t *testing.T, j *itemJob) {
		j.stop()
		control(t, "backup")
		j.exec(editRows, writeOtherWAL, "CREATE TABLE flushed ()")
		end := j.int("SELECT pg_current_wal_flush_lsn() - '0/0'")
		j.start()
		j.expect(editedRows...)
		eventually(t, "the slot has passed the changes", func() bool {
			_, err := j.job.Checkpoint(ctx, "")
			must(t, err)
			return j.confirmed() >= end
		})
		j.stop()
		j.restoreWithNewSlot(t)
		j.start()
		j.expect("1=0", "2=0", "3 deleted")
		if !j.log.has("its slot does not show") {
			t.Error("the reread had another cause")
		}
		j.expectStreaming()
	})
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
