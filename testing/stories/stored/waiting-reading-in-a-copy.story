# A copy of the folder and a backup each have a reading that waits for its proof, and the lost run
# seals it. The owner keeps both readings, and the partner gets neither one twice.
invite site=acme company=bolt
add_device site=acme device=truck kind=private
copy_folder site=acme signal=KILL waiting=truck
read site=acme stream=truck/air
roll_back site=acme partners=there downtime=0
read site=acme stream=truck/air
back_up site=acme by=acme waiting=truck signal=TERM
share site=acme device=truck since=ever with=bolt
restore site=acme machine=new partners=awaited
confirm site=acme
send site=acme device=truck stream=air degrees=-18 form=http
report site=acme stream=truck/air hours=1 length=0 witness=bolt by=acme tolerance=0
