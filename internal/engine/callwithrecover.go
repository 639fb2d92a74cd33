package engine

import (
	"fmt"
	"runtime/debug"
)

// CallWithRecover calls user code outside any task and converts a panic into an error.
func CallWithRecover(f func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v\n%s", r, debug.Stack())
		}
	}()
	return f()
}
