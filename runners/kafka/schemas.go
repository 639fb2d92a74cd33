package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/state/locate"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
)

// StoredSchemas returns the inferred schemas of the application, or else those of the checkpoint to restore.
//
// Not for users.
func (r Runner) StoredSchemas(ctx context.Context) (resolved.Record, error) {
	r = r.withDefaults()
	client, err := r.newClient()
	if err != nil {
		return resolved.Record{}, err
	}
	defer client.Close()
	a := &application{Runner: r}
	a.client = client
	a.admin = kadm.NewClient(client)

	var all []*versions.Version
	err = r.awaitCluster(ctx, func(ctx context.Context) (err error) {
		all, err = a.readPlansIfPresent(ctx)
		return r.addRemedyToError(err)
	})
	if err != nil {
		return resolved.Record{}, err
	}
	if len(all) == 0 {
		return locate.Schemas(ctx, r.Restore, "")
	}
	last := all[len(all)-1]
	record := resolved.Record{Schemas: last.Inferred, PlanVersion: last.PlanVersion}
	for _, s := range last.Stages {
		record.Names = append(record.Names, s.Name)
	}
	return record, nil
}

// readPlansIfPresent needs only the plans topic, because an interrupted upgrade may have deleted the others.
func (a *application) readPlansIfPresent(ctx context.Context) ([]*versions.Version, error) {
	topics, err := a.admin.ListTopics(ctx, a.plansTopic())
	if err != nil {
		return nil, err
	}
	if errors.Is(topics[a.plansTopic()].Err, kerr.UnknownTopicOrPartition) {
		return nil, nil
	}
	all, _, err := a.readPlansTopic(ctx)
	return all, err
}
