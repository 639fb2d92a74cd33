//go:build unix

package main

import "github.com/millrace/millrace/testing/nexmark/engines"

func init() {
	for name, e := range engines.All() {
		runners[name], preparations[name] = e.Run, e.Prepare
		queriesOf[name] = engines.Queries(name)
	}
}
