package declared

// What 15d1c06 offered in package testing/nexmark/oracle.

import (
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/testing/nexmark/oracle"
)

var _ func(q nexmark.Query, events int64) (nexmark.Result, error) = oracle.Compute
