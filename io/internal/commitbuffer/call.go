package commitbuffer

import (
	"fmt"
	"runtime/debug"
	"sync"
)

// CallWithRecover calls a user function and converts a panic or runtime.Goexit to an error. A sink needs this during a
// commit, which is not covered by a task's panic recovery.
func CallWithRecover(name string, f func() error) (err error) {
	err = fmt.Errorf("%s exited its goroutine; return an error instead", name)
	var wg sync.WaitGroup
	wg.Go(func() {
		defer func() {
			if r := recover(); r != nil {
				err = fmt.Errorf("panic: %v\n%s", r, debug.Stack())
			}
		}()
		err = f()
	})
	wg.Wait()
	return err
}
