package cli

import (
	"context"
	"log/slog"
	"testing"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/model"
)

type backendWithJob struct{ Backend }

func (backendWithJob) StoredSchemas(context.Context) (resolved.Record, error) {
	return resolved.Record{}, nil
}

func (backendWithJob) Role() Role { return Role{Runner: Kafka} }

func TestExplainReadsStoredSchemasOnlyForAnUpgrade(t *testing.T) {
	for dir, wantNew := range map[string]bool{"": true, "upgrade": false} {
		p := Program{Backend: backendWithJob{}, Options: Options{Logger: new(*slog.Logger)}, explain: true, completeUpgrade: dir}
		var record resolved.Record
		p.Build = func(pipeline *model.Pipeline) (err error) {
			job, _ := resolved.JobOf(pipeline)
			record, err = job.Read()
			return err
		}
		if _, err := p.buildOnStoredJob(t.Context(), new(model.Pipeline), nil); err != nil || record.IsNew != wantNew {
			t.Errorf("-complete-upgrade=%s: got %+v, %v", dir, record, err)
		}
	}
}
