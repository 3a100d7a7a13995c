package api

// The roles of a LinkSite, besides RolePrimary and RoleStandby.
const (
	RoleFormerPrimary = "former-primary" // it has not rejoined yet
	RoleFormerStandby = "former-standby" // it does not follow the present primary yet
)

// ModeSites is the key of ModeParameter that lists the names of the sites which may be the synchronous standby.
const ModeSites = "sites"

// LinkSite is a site of the deployment. Its role does not show that it is reachable.
type LinkSite struct {
	Cluster string `json:"cluster"`
	Name    string `json:"name,omitempty"` // its setting site-name
	Role    string `json:"role"`
	// Chosen is set if the operator has named the site in ModeSites.
	Chosen bool `json:"chosen,omitempty"`
	// Synchronous marks the standby for which confirms wait. VhostMode says whether they wait now.
	Synchronous bool `json:"synchronous,omitempty"`
	// Successor marks the one standby that an operator can promote without force.
	Successor bool `json:"successor,omitempty"`
}
