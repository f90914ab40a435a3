# Members without a link pay and share by name, while an inviter is off and after a move. A name
# that two of them claim selects neither, until the owner chooses. A proof never takes the older
# namesake of a shared device.
invite site=acme company=bolt
invite site=bolt company=cargo
invite site=acme company=dairy
add_device site=acme device=truck kind=private
stop site=bolt signal=TERM
pay site=cargo id=invoice-1 to=dairy by=cargo
add_device site=cargo device=truck kind=private
share site=cargo device=truck since=ever with=dairy
send site=cargo device=truck stream=air degrees=-18 form=http
start site=bolt
prove_namesake device=truck by=dairy
move site=cargo
move site=acme
read site=cargo stream=truck/air
invite_namesake site=acme company=eshop claims=dairy
pay_namesake site=bolt to=dairy
pay site=cargo id=invoice-2 to=dairy by=cargo
rename site=bolt company=eshop name=dairy by=bolt
pay site=bolt id=invoice-1 to=eshop by=bolt
