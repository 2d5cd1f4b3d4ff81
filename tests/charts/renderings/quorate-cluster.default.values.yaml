# Nothing but defaults.
{}
