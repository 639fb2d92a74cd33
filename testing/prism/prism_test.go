package prism_test

import (
	"context"
	"sync"

	"github.com/millrace/millrace/testing/prism"
)

// endpoint starts Prism on the first call and returns its address.
var endpoint = sync.OnceValues(func() (string, error) { return prism.Start(context.Background()) })
