package kafka

import (
	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/deployment"
	"github.com/millrace/millrace/internal/runner/digests"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
)

// DeploymentRules is not for users. It serves streamtest.DeployOn.
func (Runner) DeploymentRules() deployment.Rules {
	return deployment.Rules{StoresPlanVersion: true, UpgradesOffline: true, CheckEdit: checkEdit}
}

func checkEdit(e deployment.Edit) error {
	before, err := planWithoutBrokers(e.Before)
	if err != nil {
		return err
	}
	after, err := planWithoutBrokers(e.After)
	if err != nil {
		return err
	}
	last, _, err := versions.NewSuccessor(before, nil, compat.Options{Program: digests.ProgramOf(e.Before, "before")})
	if err != nil {
		return err
	}
	o := compat.Options{Program: digests.ProgramOf(e.After, "after"), AllowChangedIO: e.AllowChangedIO, AllowPartial: e.AllowPartial}
	_, diff, err := versions.NewSuccessor(after, last, o)
	if err != nil {
		return err
	}
	diff.App = "the application"
	return diff.Err(e.AllowDropped)
}

// planWithoutBrokers assumes that all Kafka sinks write to the runner's own cluster.
func planWithoutBrokers(p *model.Pipeline) (*blocks.Job, error) {
	return keygroup.NewJob(p, 1, func(n *model.Node) bool {
		substitute := n.Spec.(interface{ Writes() any }).Writes().(deployment.Substitute)
		_, isKafkaSink := substitute.Original().(kafkautil.Sink)
		return isKafkaSink
	})
}
