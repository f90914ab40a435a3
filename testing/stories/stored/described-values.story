# A unit reaches a partner, and outlasts a kill, a restore and the removal of its device.
invite site=acme company=bolt
add_device site=acme device=truck kind=private
add_device site=acme device=freezer kind=private
add_device site=bolt device=truck kind=private
send site=acme device=truck stream=air degrees=-18 form=http
send site=acme device=truck stream=wall degrees=-18 form=http
send site=bolt device=truck stream=air degrees=-18 form=http
describe_value site=acme device=truck stream=all by=acme
describe_value site=acme device=truck stream=air by=acme
describe_value site=bolt device=truck stream=all by=bolt
set_time_zone site=acme zone=Europe/Berlin by=acme
share site=acme device=truck since=ever with=bolt
read site=acme stream=truck/air
stop site=acme signal=KILL
start site=acme
forget_description site=acme stream=truck/air by=acme
read site=acme stream=truck/air
describe_value site=acme device=freezer stream=air by=acme
remove_device site=acme device=freezer by=acme
add_device site=acme device=freezer kind=private inherit=given
back_up site=acme by=acme waiting=no
describe_value site=acme device=truck stream=wall by=acme
restore site=acme machine=new partners=awaited
