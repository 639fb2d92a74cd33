package lifecycle_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

// All values of a Create were read before the checkpoint, so a restored job would ignore changed values.
func TestJobDoesNotResumeWithOtherCreateValues(t *testing.T) {
	o := checkpointingOptions(t.TempDir())
	run := func(create func(p *model.Pipeline) model.PCollection[int]) (sum int, err error) {
		var p model.Pipeline
		transforms.ForEach(transforms.CombineGlobally(create(&p), transforms.Sum), func(n int) { sum += n })
		_, err = millrace.Run(t.Context(), &p, o)
		return sum, err
	}
	of := func(values ...int) func(p *model.Pipeline) model.PCollection[int] {
		return func(p *model.Pipeline) model.PCollection[int] { return transforms.Create(p, values...) }
	}
	if sum, err := run(of(1, 2, 3)); sum != 6 || err != nil {
		t.Fatalf("the sum is %d: %v", sum, err)
	}
	if sum, err := run(of(1, 2, 3)); sum != 0 || err != nil {
		t.Errorf("rerunning a finished job produced the sum %d: %v", sum, err)
	}
	if _, err := run(of(1, 2, 4)); err == nil || !strings.Contains(err.Error(), "3 values with the checksum") {
		t.Errorf("restoring with different values returned %v", err)
	}
}

// A new unnamed source is added before an existing unnamed source, and must not inherit its position.
func TestASourceWithoutANameDoesNotGetThePositionOfAnother(t *testing.T) {
	o := checkpointingOptions(t.TempDir())
	run := func(sources ...unboundedWordSource) error {
		var p model.Pipeline
		for _, s := range sources {
			transforms.ForEach(transforms.Read(&p, s), func(string) {})
		}
		job, err := millrace.Start(t.Context(), &p, o)
		if err != nil {
			return err
		}
		job.Stop()
		_, err = job.Wait()
		return err
	}
	if err := run(unboundedWordSource{"milk"}); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	err := run(unboundedWordSource{"bread"}, unboundedWordSource{"milk"})
	if err == nil || !strings.Contains(err.Error(), "there are 2 unnamed transforms of this kind") {
		t.Errorf("got %v", err)
	}
}
