# A site stays a member while any link connects it, and a restore brings back no ended link.
# The link of bolt to the validator cannot end, and the one from acme keeps cargo a member.
invite site=acme company=bolt
invite site=bolt company=cargo
invite site=cargo company=dairy
add_device site=acme device=truck kind=private
share site=acme device=truck since=ever with=cargo
block site=acme company=cargo
pay site=cargo id=invoice-1 to=acme by=cargo
unblock site=acme company=cargo
share site=acme device=truck since=ever with=dairy
link_member site=acme company=cargo
unlink site=bolt company=acme leaves=no
unlink site=cargo company=bolt
back_up site=acme by=acme waiting=no
unlink site=acme company=cargo
invite site=bolt company=eshop
restore site=acme machine=new partners=awaited
pay site=acme id=invoice-1 to=eshop by=acme
