// Package deployment lets a test ask a cluster's runner what it would do with a program, without the cluster.
package deployment

import "github.com/millrace/millrace/model"

// A Cluster is a runner whose workers continue stored state, but never rebuild it.
type Cluster interface {
	// DeploymentRules is not for users. It does no I/O.
	DeploymentRules() Rules
}

// Rules describe how a [Cluster] differs from the direct runner with a state directory.
type Rules struct {
	// StoresPlanVersion is set if a new job gets the newest shape of SQL plans.
	StoresPlanVersion bool
	// UpgradesOffline is set if millrace upgrade can rebuild the state.
	UpgradesOffline bool
	// CheckEdit returns the error with which workers refuse an edit. It reads no state, so it does not detect changed functions.
	CheckEdit func(Edit) error
}

// An Edit is a change of a program, with what the user allows. Each sink of its pipelines is a [Substitute].
type Edit struct {
	Before, After                *model.Pipeline
	AllowDropped, AllowChangedIO bool
	AllowPartial                 []string
}

// A Substitute stands for a sink of the program, so that a check can open it.
type Substitute interface{ Original() any }
