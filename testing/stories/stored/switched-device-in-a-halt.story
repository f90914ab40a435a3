# The owner reads a device that was private, while the ledger stands still.
invite site=acme company=bolt
add_device site=bolt device=truck kind=private
toggle_public site=bolt device=truck
send site=bolt device=truck stream=air degrees=-18 form=http
stop site=acme signal=TERM
pass_hours hours=2
read site=bolt stream=truck/air
