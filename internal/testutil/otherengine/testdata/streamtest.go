// overlay.json adds this file to the tests of package streamtest. If it were there, go mod tidy would download Beam for
// every user of that package.

package streamtest_test

import "github.com/millrace/millrace/internal/testutil/otherengine"

func init() { otherengine.Adopt() }
