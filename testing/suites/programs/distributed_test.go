package programs

import (
	"bytes"
	"errors"
	"flag"
	"strings"
	"testing"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testutil/fnengine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

// A portable runner starts the program with the submitter's arguments and requests a stage that does not exist. The
// worker's error shows how the worker interpreted the arguments.
func TestProgramStartedByPortableRunner(t *testing.T) {
	for _, tt := range []struct {
		name, args, says string
		code             int
	}{
		{"as a worker", "-count=3 -runner=distributed -endpoint=localhost:1 -workers=docker:numbers", "with an invalid plan payload", millrace.ExitOK},
		{"submitted by a registered runner", "-count=3 -runner=batch -batch-app=weekly", "with an invalid plan payload", millrace.ExitOK},
		{"worker version lacks a flag", "-many=3", "not defined: -many", millrace.ExitUsage},
		{"pipeline construction fails", "-count=0", "need -count", millrace.ExitUsage},
	} {
		t.Run(tt.name, func(t *testing.T) {
			engine := fnengine.New()
			defer engine.Close()
			address, err := engine.Listen()
			if err != nil {
				t.Fatal(err)
			}
			args := structpb.NewListValue(&structpb.ListValue{})
			for arg := range strings.FieldsSeq(tt.args) {
				args.GetListValue().Values = append(args.GetListValue().GetValues(), structpb.NewStringValue(arg))
			}
			engine.Job = &fnpb.ProvisionInfo{ControlEndpoint: &pipepb.ApiServiceDescriptor{Url: address},
				PipelineOptions: &structpb.Struct{Fields: map[string]*structpb.Value{"beam:option:millrace_arguments:v1": args}}}
			engine.Describe(fnengine.Stage{ID: "stage", Transform: "work"}.Descriptor())

			var stderr bytes.Buffer
			ended := make(chan int)
			go func() {
				ended <- programWithCountFlag(t).Run([]string{"--id=w", "--provision_endpoint=" + address}, &stderr, &stderr)
			}()
			worker := engine.Worker("w")
			attempt := worker.Begin("stage", nil)
			_, err = attempt.Result()
			if err == nil || !strings.Contains(err.Error(), tt.says) {
				t.Errorf("the portable runner received %v, which should contain %q", err, tt.says)
			}
			worker.Kill()
			if code := <-ended; code != tt.code {
				t.Errorf("the exit code is %d, want %d:\n%s", code, tt.code, stderr.String())
			}
		})
	}
}

// programWithCountFlag returns a program that defines its own flag. The test fails if the program's Then function is called in a
// worker.
func programWithCountFlag(t *testing.T) millrace.Program {
	fs := flag.NewFlagSet("numbers", flag.ExitOnError)
	count := fs.Int("count", 0, "how many numbers")
	return millrace.Program{
		Flags: fs,
		Build: func(p *model.Pipeline) error {
			if *count == 0 {
				return errors.New("need -count")
			}
			transforms.Create(p, make([]int, *count)...)
			return nil
		},
		Then: func(runners.Report) error {
			t.Error("Then was called in a worker")
			return nil
		},
	}
}
