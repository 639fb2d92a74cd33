package drivers

import (
	"context"
	"errors"
	"flag"
	"fmt"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
)

// jarFlags make the distributed driver write a jar instead of running a job.
type jarFlags struct {
	name    string
	options distributed.JarOptions
}

func (j *jarFlags) add(fs *flag.FlagSet) {
	fs.StringVar(&j.name, "jar", "", "write the job to this jar `file`, which Flink runs by itself, and exit; needs -workers")
	fs.StringVar(&j.options.FlinkVersion, "flink-version", "", "with -jar: the `version` of Flink, for which Maven fetches Beam's runner (default 2.1)")
	fs.StringVar(&j.options.BeamJars, "beam-jars", "", "with -jar: the `path` of a jar or directory with Beam's Flink runner and its dependencies, instead of Maven")
}

// check rejects the flags with which a program would run a job although the user expects a jar.
func (j *jarFlags) check(o Options, setFlags map[string]bool) error {
	switch {
	case j.name == "" && j.options != distributed.JarOptions{}:
		return errors.New("-flink-version and -beam-jars require -jar")
	case j.name == "":
		return nil
	case setFlags["status"] || setFlags["metrics"] || setFlags["work"]:
		return errors.New("-jar runs no job, so it does not support -status, -metrics or -work; to monitor the jar's job, run the program with -flink instead of -jar")
	}
	*o.Status = "" // the program's default
	return nil
}

// jarWriter returns a function that writes the jar with the runner of the selected driver, which is d or its wrapper.
func (d *distributedDriver) jarWriter(selected runners.Driver) func(context.Context, *model.Pipeline) (runners.Report, error) {
	return func(ctx context.Context, p *model.Pipeline) (runners.Report, error) {
		failed := runners.Report{State: runners.Failed}
		r, err := selected.Open(d.settings())
		if err != nil {
			return failed, err
		}
		w, ok := r.(interface {
			WriteJar(context.Context, *model.Pipeline, string, distributed.JarOptions) error
		})
		if !ok {
			return failed, fmt.Errorf("-runner=%s does not support -jar, because its type %T does not embed a distributed.Runner; use -runner=flink", *d.Name, r)
		}
		if err := w.WriteJar(ctx, p, d.jar.name, d.jar.options); err != nil {
			return failed, err
		}
		return runners.Report{State: runners.Finished}, nil
	}
}
