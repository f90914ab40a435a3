# A copy of the folder has entries of the journal that wait, and the lost run has sealed them. It
# also lacks a device whose share is on the ledger.
invite site=acme company=cargo
add_device site=acme device=truck kind=private
copy_folder site=acme signal=TERM waiting=no
send site=acme device=truck stream=air degrees=-18 form=http
schedule_reports site=acme stream=truck/air by=acme
add_device site=acme device=freezer kind=private
share site=acme device=freezer since=now with=cargo
roll_back site=acme partners=there downtime=0
end_share site=acme share=freezer:cargo by=acme
