package programs

import (
	"bytes"
	"flag"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// A result holds a program's exit code and output.
type result struct {
	code           int
	stdout, stderr string
}

func runProgram(build func(*model.Pipeline) error, args ...string) result {
	var stdout, stderr bytes.Buffer
	fs := flag.NewFlagSet("prog", flag.ContinueOnError)
	fs.SetOutput(&stderr)
	code := millrace.Program{Build: build, Flags: fs}.Run(args, &stdout, &stderr)
	return result{code, stdout.String(), stderr.String()}
}

func sums(p *model.Pipeline) error {
	transforms.CombineGlobally(transforms.Create(p, 1, 2, 3), transforms.Sum[int])
	return nil
}
