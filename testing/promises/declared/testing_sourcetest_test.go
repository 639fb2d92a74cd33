package declared

// What 15d1c06 offered in package testing/sourcetest.

import (
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/sourcetest"
	"testing"
	"time"
)

var _ func(t testing.TB, src source.Source[string], want []string, opts ...sourcetest.Option) = sourcetest.Check[string]
var _ func(t time.Time) sourcetest.Option = sourcetest.Now
var _ sourcetest.Option
var _ func() sourcetest.Option = sourcetest.SomeAreLate
