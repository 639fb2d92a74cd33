package binding

// An attachment gives a DoFn's calls in one task access to something other than state, such as a side input.
type attachment struct{ key, value any }

// Attach makes a value available to the calls that use s. The key must be a pointer.
func Attach(s Scope, key, value any) {
	f := s.frame()
	f.attachments = append(f.attachments, attachment{key, value})
}

// Attached returns the value of [Attach], or nil if there is none or no call is in progress.
func Attached(s Scope, key any) any {
	f := s.frame()
	for _, a := range f.attachments {
		if a.key == key && f.inCall {
			return a.value
		}
	}
	return nil
}
