package transforms

// ArrivalCounts reports whether s exposes the most recently arrived value of each key.
func ArrivalCounts[S any](s Side[S]) bool { return s.view.Inputs[0].Newest }
