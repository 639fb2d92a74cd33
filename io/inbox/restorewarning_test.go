package inbox_test

import (
	"log/slog"
	"testing"

	"github.com/millrace/millrace/io/internal/logtest"
	"github.com/millrace/millrace/runners/direct"
)

func TestARestoreIntoANewDirectoryWarns(t *testing.T) {
	s, dir := newService(t), t.TempDir()
	j := s.start(direct.Checkpoints{Dir: dir})
	j.send("a")
	j.commits("a")
	j.crash()

	log := logtest.Capture(t)
	s.logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	s.start(direct.Checkpoints{Dir: t.TempDir(), Restore: dir}).send("b")
	log.Want("lacks any messages that were acknowledged after it")
}
