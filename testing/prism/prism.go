// Package prism starts Prism, Apache Beam's local portable runner, in this process, for tests of the distributed
// runner.
//
// It is a separate module because Prism depends on hundreds of packages.
package prism

import (
	"context"
	"fmt"

	jobpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/jobmanagement_v1"
	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
	"github.com/apache/beam/sdks/v2/go/pkg/beam/runners/prism"
)

// Start starts Prism and returns its address. Prism runs until the process exits.
func Start(ctx context.Context) (endpoint string, err error) {
	client, err := prism.CreateJobServer(ctx, prism.Options{})
	if err != nil {
		return "", fmt.Errorf("prism: starting the job service: %w", err)
	}
	// Prism chooses its own port, and reveals it in the response to Prepare.
	r, err := client.Prepare(ctx, &jobpb.PrepareJobRequest{JobName: "address", Pipeline: &pipepb.Pipeline{Components: &pipepb.Components{}}})
	if err != nil {
		return "", fmt.Errorf("prism: querying the job service address: %w", err)
	}
	return r.GetArtifactStagingEndpoint().GetUrl(), nil
}
