package distributed

import (
	"strings"
	"testing"

	jobpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/jobmanagement_v1"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

func TestSparkIsDetectedAndRunsOnlyBoundedInput(t *testing.T) {
	service := startJobService(t)
	service.described = []*jobpb.PipelineOptionDescriptor{{Name: "spark_master"}}
	r := Runner{Endpoint: service.address}

	var unbounded model.Pipeline
	transforms.Read(&unbounded, source.Sequence{Unbounded: true})
	for _, r := range []Runner{r, {Endpoint: service.address, Declared: FlinkCapabilities()}} {
		_, err := r.Run(t.Context(), &unbounded)
		if err == nil || !strings.Contains(err.Error(), "Read: Spark runs only bounded pipelines") || service.submitted != nil {
			t.Errorf("got the error %v and the submission %v", err, service.submitted)
		}
	}

	var bounded model.Pipeline
	transforms.Read(&bounded, source.Sequence{To: 3})
	if _, err := r.Run(t.Context(), &bounded); err != nil {
		t.Error(err)
	}
	if streaming := service.submitted.GetPipelineOptions().AsMap()["beam:option:streaming:v1"]; streaming != false {
		t.Errorf("the option streaming is %v", streaming)
	}
	if _, err := r.WithOption("streaming", true).Run(t.Context(), &bounded); err == nil || !strings.Contains(err.Error(), "only in batch mode") {
		t.Errorf("with streaming=true, got the error %v", err)
	}
}

func TestExplainStatesTheLimitOfQuarantine(t *testing.T) {
	for dir, want := range map[string]bool{"": false, "/quarantine": true} {
		text, err := Runner{QuarantineDir: dir}.Explain(copyPipeline("in", "out"))
		if err != nil || strings.Contains(text, "-quarantine-after: all functions: Flink cannot quarantine elements") != want {
			t.Errorf("with the directory %q, got %v and:\n%s", dir, err, text)
		}
	}
}
