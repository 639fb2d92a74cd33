package runners

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/util/plural"
)

// A ConstructionError reports that a pipeline is invalid and was not started. Err has one line for each error.
type ConstructionError struct{ Err error }

func (e *ConstructionError) Error() string {
	return fmt.Sprintf("the pipeline has %s and was not started:\n%v", plural.Format(strings.Count(e.Err.Error(), "\n")+1, "construction error"), e.Err)
}

func (e *ConstructionError) Unwrap() error { return e.Err }
