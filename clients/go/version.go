package holdfast

// Version is the release of Holdfast that this client belongs to.
const Version = "0.15.0"
