package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/rehearsal"
	"github.com/millrace/millrace/internal/rehearsal/protocol"
	"github.com/millrace/millrace/model"
)

// prepareRehearsal checks the flags that accompany -rehearse, and redirects the state directory to the checkpoint copy
// that "millrace rehearse" made for this run.
func (p *Program) prepareRehearsal() error {
	if p.explain || p.planDiff {
		return errors.New("-rehearse runs the pipeline, so it cannot be combined with -explain or -plan-diff")
	}
	if runner := p.Backend.Role().Runner; runner != Direct {
		return fmt.Errorf("-rehearse needs the direct runner, but the runner is %s", runner)
	}
	*p.Options.StateDir = protocol.StateDir(p.rehearse)
	return nil
}

// runRehearsal implements -rehearse. It bypasses the backend, so that no server starts, and Then is not called.
func (p *Program) runRehearsal(pipeline *model.Pipeline) (int, error) {
	if err := Validate(pipeline); err != nil {
		return ExitUsage, err
	}
	return ExitFailed, rehearsal.Run(context.Background(), pipeline, p.Options.Runner(), p.rehearse)
}
