package distributed

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"

	"github.com/millrace/millrace/internal/testutil/fnengine"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

func TestALaunchedWorkerWarnsOfRelativePaths(t *testing.T) {
	submitterDir, workerDir := t.TempDir(), t.TempDir()
	build := func() *model.Pipeline {
		var p model.Pipeline
		lines := transforms.Create(&p, "a")
		textio.Write(lines, "relative", textio.WriteOptions{Shards: 1})
		textio.Write(lines, filepath.Join(submitterDir, "absolute"), textio.WriteOptions{Shards: 1})
		return &p
	}
	t.Chdir(submitterDir)
	l := newLaunchingRunner(t, Runner{Workers: "docker:lines", KeyGroups: 1}, build())
	run := &fnengine.Job{Engine: l.Engine, Luck: rand.New(rand.NewPCG(1, 2)), Workers: 1,
		Pipeline: translate(l.job.plan, &pipepb.Environment{}, l.job.runner.CheckpointEvery, 0, transformPayload{})}

	t.Chdir(workerDir)
	run.Start = func(id string) {
		l.launch(t, id, func(ctx context.Context, launch *Launch) error {
			return Runner{Launch: launch, Logger: slog.New(slog.DiscardHandler)}.Work(ctx, build())
		})
	}
	if err := run.Run(); err != nil {
		t.Fatal(err)
	}

	var log strings.Builder
	for _, entry := range l.Logs(1) {
		log.WriteString(entry.GetMessage())
	}
	for _, want := range []string{"a relative path", filepath.Join(workerDir, "relative"), filepath.Join(submitterDir, "relative")} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the runner's log lacks %q:\n%s", want, &log)
		}
	}
	if strings.Contains(log.String(), filepath.Join(submitterDir, "absolute")) {
		t.Errorf("the runner's log names the absolute path:\n%s", &log)
	}
}

func TestARefusalNamesTheWorkersDirectory(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	err := refusalError(errors.New("open job.sql: no such file or directory"))
	wantError(t, err, "open job.sql: no such file or directory; it runs in "+dir)
}
